# Runs in a helper pod, and only reads. Fails unless the volume is that of a replica, and has no data or an earlier state of the master.
# $input_file has the output of `show-history.sh` from that master.
input_file=$1 snapshot=$2 config_file=${3-}

wait_for_input "$input_file"
history=$(tr -cd '0-9a-f' <"$input_file")
if [ "${#history}" != 40 ]; then failed "the master has sent no replication ID"; fi

if [ -n "$config_file" ]; then
  is_replica=
  if [ ! -r "$config_file" ]; then failed "the old volume has no configuration"; fi
  while read -r name _ || [ -n "$name" ]; do
    case $name in replicaof | slaveof) is_replica=yes ;; esac
  done <"$config_file"
  if [ -z "$is_replica" ]; then failed "the old configuration names no master, and may be that of one"; fi
fi

# A replica keeps the snapshot of its resync, whose first fields have the ID. An append-only file has none.
if [ -e "$snapshot" ]; then
  fields=$(head -c 512 "$snapshot" | tr -cd '0-9a-z-')
  case $fields in *"repl-id$history"*) report "it has replicated from the present master" ;; esac
  failed "the old data is not from the present term of the master"
fi
directory=${snapshot%/*}
for file in "$directory"/*.aof "$directory"/*/*.aof "$directory"/*.rdb; do
  if [ -e "$file" ]; then failed "nothing shows from which master the old data is"; fi
done
report "it has no data"
