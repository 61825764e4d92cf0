# Gives the entries in the arguments the values on stdin.
receive
require_received 'A-Za-z0-9+/='
records=$(printf %s "$received" | base64 -d)

# The last record of an entry counts, which is that of the first attempt.
earlier=$(print_records "$@")
if [ -e "$backup" ]; then earlier=$earlier$newline$(cat "$backup"); fi
write_file "$backup" "$earlier"

# Rules that reject this script would reject its undo too.
own_user=user:${login:-default}
case " $* " in *" $own_user "*)
  look_up "$records" "$own_user"
  hash=$(printf %s "$password" | sha256sum)
  case "$found " in
    *' on '*"#${hash%% *} "* | *' on '*'nopass '*) ;;
    *) failed "with the rules of the master, the password of this container would be rejected" ;;
  esac ;;
esac
apply_records "$@"
ok
