# Reverts `fence.sh`. With a master, first makes this server a replica and disconnects
# its clients.
min_replicas=$1 master_host=${2-} master_port=${3-}

if [ -n "$master_host" ]; then
  expect_ok REPLICAOF "$master_host" "$master_port"
  cli CLIENT KILL TYPE normal SKIPME yes
fi
if [ -z "$config" ]; then
  rm -f "$state.paused"
  expect_ok CLIENT UNPAUSE
  ok
fi
# Only the fence is replaced: $min_replicas may come from a forged journal, and an administrator may have set another value since.
case $(setting min-replicas-max-lag) in
  99999) set_setting min-replicas-max-lag 0 ;;
  '' | *[!0-9]*) again "min-replicas-max-lag is unknown" ;;
esac
case $(setting min-replicas-to-write) in
  10000) set_setting min-replicas-to-write "$min_replicas" ;;
  '' | *[!0-9]*) again "min-replicas-to-write is unknown" ;;
esac
replace_temporary_value min-replicas-max-lag 99999
replace_temporary_value min-replicas-to-write 10000
if [ -n "$master_host" ]; then save_role; fi
ok
