# Runs in a helper pod: reports the position of a member of Galera. After a crash, only the recovery of InnoDB finds it.
find_data_directory "$@"
if [ -z "$dir" ]; then report empty; fi
history=$(saved uuid) number=$(saved seqno)
# Galera itself distrusts the data, as in the middle of a state transfer.
if [ "${history:-$no_history}" = "$no_history" ]; then failed "grastate.dat is missing, or marks the data as inconsistent"; fi
if [ "$number" = -1 ]; then
  log=$TMPDIR/recovery.log
  # MariaDB recovers the position only if it has the settings of a member, which the template may pass as arguments. It loads no provider.
  if command -v mariadbd >/dev/null; then
    set -- mariadbd --wsrep-on=ON --wsrep-provider=unused --wsrep-cluster-address=gcomm:// --binlog-format=ROW
  else
    set -- mysqld
  fi
  # shellcheck disable=SC2086 # none or one word
  "$@" $as_owner --datadir="$dir" --log-error="$log" --pid-file="$TMPDIR/pid" --socket="$TMPDIR/socket" \
    --tmpdir="$TMPDIR" --skip-networking --wsrep-recover || failed "the recovery has failed: $(tail -n 3 "$log")"
  position=$(lines_like '*Recovered position: *' <"$log" | tail -n 1)
  position=${position##*position: }
  number=${position#*:}
  number=${number%%[!0-9]*}
  if [ "${position%%:*}" != "$history" ] || [ -z "$number" ]; then failed "InnoDB has no position of this cluster: ${position:-$(tail -n 1 "$log")}"; fi
  # Otherwise it would ask for a complete state transfer.
  save_state "$history" "$number" 0
fi
report "$history:$number"
