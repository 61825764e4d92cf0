# Makes a replica connect to a source that has restarted. By default it tries only every 60 s.
if is_receiving; then ok; fi
# The name of the source may still lead to its former pod, and a failed attempt would cost another interval.
source_host=$(replica_status '' _Host) source_port=$(replica_status '' _Port)
read_fields
deadline=$(($(date +%s) + 40))
while has_account && [ "$(date +%s)" -lt "$deadline" ]; do
  if log_in_as_replica "$source_host" "$source_port"; then
    sql "$stop_replica IO_THREAD; $start_replica IO_THREAD;"
    break
  fi
  sleep 0.5
done
# Otherwise the replica keeps trying by itself.
ok
