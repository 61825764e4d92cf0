# Writes a file for the next start, `aof` or `snapshot`, and waits for it.
# If it is only `optional`, a failure is a warning.
kind=$1 need=$2
started=$state.spare-$kind

give_up() {
  rm -f "$started"
  # The server would try again forever, and refuse to stop.
  if [ "$kind" = aof ]; then stop_spare_aof; fi
  [ "$need" = optional ] || failed "$1"
  if [ -d "$kept" ]; then set -- "$1; files that the server had not loaded are now in $kept"; fi
  ok "warning: a start with another appendonly may not have found the data: $1"
}
# Writes can double the memory of a server while its child process saves.
may_exceed_memory_limit() {
  limit_bytes=$(cat /sys/fs/cgroup/memory.max || cat /sys/fs/cgroup/memory/memory.limit_in_bytes) || return 1
  resident_bytes=$(info_field memory used_memory_rss)
  [ "$limit_bytes" != max ] && [ $((${resident_bytes:-0} * 2)) -gt "$limit_bytes" ]
}
# The server forks for its own snapshot anyway, so only the volume is checked.
start_spare_aof() {
  # The server may have started empty beside an append-only file.
  [ -e "$aof_mark" ] || keep_ignored_files
  if [ -e "$snapshot" ]; then data_bytes=$(wc -c <"$snapshot"); else data_bytes=$(info_field memory used_memory); fi
  # Its next snapshot needs room too.
  require_room $((${data_bytes:-0} * 2))
  echo "$run_id" >"$aof_mark" || give_up "cannot write to $directory"
  if [ -z "$config" ]; then
    start_child BGREWRITEAOF
  else
    (set_setting appendonly yes) 3>&2 || give_up "appendonly cannot be enabled"
  fi
}
start_spare_snapshot() {
  data_bytes=$(info_field persistence aof_current_size)
  # The server may have started empty beside a snapshot. Many write one as well, which is then no larger.
  if [ -e "$snapshot" ] && [ "$(wc -c <"$snapshot")" -gt $((${data_bytes:-0} * 2 + 512)) ]; then
    keep_ignored_files
  fi
  # A snapshot that exists already may be a backup, and stays.
  if [ ! -e "$snapshot" ] && [ -z "$(setting save)" ]; then
    echo "$run_id" >"$snapshot_mark" || give_up "cannot write to $directory"
  fi
  require_room "${data_bytes:-0}"
  # The snapshot of a shutdown needs no child process.
  if [ "$need" = optional ] && may_exceed_memory_limit 2>/dev/null; then return; fi
  start_child BGSAVE
}

find_data_files
if [ ! -e "$started" ]; then
  case $kind:$appendonly in
    aof:no) start_spare_aof ;;
    snapshot:yes) if [ -e "$aof_mark" ]; then start_child BGSAVE; else start_spare_snapshot; fi ;;
    snapshot:no) start_child BGSAVE ;;
  esac
  : >"$started"
fi
for _ in 1 2 3 4 5 6 7 8 9 10; do
  case $kind:$(cli INFO persistence) in
    snapshot:*rdb_bgsave_in_progress:1* | aof:*aof_rewrite_in_progress:1*) ;;
    snapshot:*rdb_last_bgsave_status:err*) give_up "it cannot save a snapshot" ;;
    aof:*aof_last_bgrewrite_status:err*) give_up "it cannot write an append-only file" ;;
    aof:*aof_rewrite_scheduled:1*) ;;
    *aof_enabled:*)
      rm "$started"
      if [ -d "$kept" ]; then ok "warning: files that the server had not loaded are now in $kept"; fi
      ok ;;
  esac
  sleep 0.1
done
again "it writes its data"
