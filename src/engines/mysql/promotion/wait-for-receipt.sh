# Waits until this replica has received the binary log of its source up to the position on the standard input.
receive
require_received 'A-Za-z0-9_. -'
deadline=$(($(date +%s) + 30))
until [ "$(replica_status '' _Log_File) $(replica_status Read_ _Log_Pos)" = "$received" ]; do
  if [ "$(date +%s)" -ge "$deadline" ]; then failed "the transactions of the primary were not received within 30 s"; fi
  sleep 0.1
done
ok
