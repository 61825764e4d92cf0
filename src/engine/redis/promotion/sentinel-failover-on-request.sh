# Makes this sentinel fail over the master $2 as soon as standard input has a line.
ready
read -r _ || failed "no request received: the master is kept"
old_address=$(cli SENTINEL GET-MASTER-ADDR-BY-NAME "$2")
expect_ok SENTINEL FAILOVER "$2"
# The master accepts writes again after 20 s, and a later promotion would discard them. Only a reset ends a failover.
deadline=$(($(date +%s) + 15))
while [ "$(cli SENTINEL GET-MASTER-ADDR-BY-NAME "$2")" = "$old_address" ]; do
  if [ "$(date +%s)" -ge "$deadline" ]; then
    cli SENTINEL RESET "$2"
    failed "no replica was promoted within 15 s, so the failover was cancelled"
  fi
  sleep 0.1
done
ok
