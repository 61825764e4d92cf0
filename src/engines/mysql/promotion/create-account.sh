# Creates the account for replication whose credentials are on standard input, unless the server has one of that name. Images and
# their init scripts create it without the binary log, so a promoted replica may lack it.
receive
require_received 'A-Za-z0-9_=. '
name='' secret='' transport=''
for field in $received; do
  case $field in
    USER=*) name=${field#*=} ;;
    PASSWORD=*) secret=${field#*=} ;;
    SSL=1) transport='REQUIRE SSL' ;;
  esac
done
case $name$secret in *[!0-9A-Fa-f]*) failed "the replication credentials are invalid" ;; esac
accounts=$(sql "SELECT COUNT(*) FROM mysql.user WHERE User = UNHEX('$name');")
if [ "$accounts" != 0 ]; then ok; fi
if [ -z "$name" ] || [ -z "$secret" ]; then failed "the account has no name or no password"; fi
account=$(sql "SELECT CONCAT(QUOTE(UNHEX('$name')), '@''%''');")
literal=$(sql "SELECT QUOTE(UNHEX('$secret'));")
# A logged statement would wait for a replica to acknowledge it. QUOTE escapes with backslashes, which a mode can disable.
sql "SET SESSION sql_mode = '', sql_log_bin = 0; CREATE USER $account IDENTIFIED BY $literal $transport;
  GRANT REPLICATION SLAVE ON *.* TO $account;"
ok
