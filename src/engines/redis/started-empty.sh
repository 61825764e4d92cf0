# Whether the server has found no data at its start. Neither later writes nor expiry change that. Always false before 7.0.
# $1 is its reply to INFO persistence. Needs $directory, and the variables of `inspect_server`.
has_started_empty() {
  case $1 in *rdb_last_load_keys_expired:0*rdb_last_load_keys_loaded:0*) ;; *) return 1 ;; esac
  # These numbers are only about a snapshot, or the base of an append-only file. A server that finds none creates the first base.
  case $1 in
    *aof_enabled:1*)
      aof_name=$(setting appendfilename) || aof_name=appendonly.aof
      aof_path=$(setting appenddirname) || aof_path=appendonlydir
      set -- "$directory/$aof_path/$aof_name".1.base.*
      [ -e "$1" ] || return 1 ;;
    *)
      snapshot_name=$(setting dbfilename) || snapshot_name=dump.rdb
      set -- "$directory/$snapshot_name"
      [ -e "$1" ] || return 0 ;;
  esac
  written=$(date -r "$1" +%s) || return 1
  # Each of the three times is rounded to seconds.
  [ "$written" -ge $((${server_seconds:-$(date +%s)} - uptime_seconds - 1)) ]
}
