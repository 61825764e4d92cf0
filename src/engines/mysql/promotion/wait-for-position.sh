# Waits until this replica has applied the binary log of its source up to the position on the standard input.
receive
require_received 'A-Za-z0-9_. -'
waited=$(sql "SELECT ${option_prefix}_POS_WAIT('${received% *}', ${received#* }, 30);")
case $waited in
  NULL) failed "it does not apply transactions" ;;
  -*) failed "the transactions of the primary were not applied within 30 s" ;;
esac
ok
