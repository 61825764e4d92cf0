# Runs on the primary: starts a process that serves one stream of mariadb-backup to `mariadb.sh`.
# Returns the version, the spool directory and the data directory.
#
# mariadb-backup must read the files locally, images share no tool for a transfer, and a
# NetworkPolicy often permits only the port of the server. So the stream is cut into files in the
# spool, which the helper pod reads with LOAD_FILE after it has logged in:
#   want.N.ATTEMPT   written by the helper pod: it requests chunk N, and has all up to N - 2
#   chunk.N          the line "data" and a part of the stream, or "end", or "failed REASON"
# Without requests, the process deletes the spool and ends.

# Sets $headroom_mib to the memory that the container may still use; empty without a limit.
read_headroom() {
  headroom_mib='' cgroup=/sys/fs/cgroup
  if [ -r $cgroup/memory.max ]; then
    limit=$(cat $cgroup/memory.max)
    used=$(values_of 'anon ' <$cgroup/memory.stat)
  elif [ -r $cgroup/memory/memory.limit_in_bytes ]; then
    limit=$(cat $cgroup/memory/memory.limit_in_bytes)
    used=$(values_of 'total_rss ' <$cgroup/memory/memory.stat)
  else
    return 0
  fi
  if [ "$limit" != max ]; then headroom_mib=$(((limit - used) / 1048576)); fi
}
await_request() {
  deadline=$(($(date +%s) + 30))
  while [ -d "$spool" ] && [ "$(date +%s)" -lt "$deadline" ]; do
    for request in "want.$number".*; do
      if [ -e "$request" ]; then return; fi
    done
    sleep 0.02
  done
  exit 1
}
# Offers the file `next` as a chunk. At most three chunks exist at a time.
publish() {
  mv next "chunk.$number"
  await_request
  rm -f "chunk.$((number - 2))" "want.$((number - 2))".*
  number=$((number + 1))
}
# Publishes the standard input. It fails if that stalls for ten minutes.
publish_stream() {
  while :; do
    echo data >next
    with_timeout 600 dd bs=65536 count="$chunk_blocks" iflag=fullblock >>next
    if [ "$(stat -c %s next)" = 5 ]; then return; fi
    publish
  done
}
ask_server() { run_client --skip-column-names -e "$1"; }
watch_sessions() {
  while sleep 1 && kill -0 "$backup_pid"; do
    if has_blocked_too_long ask_server; then
      echo "$blocked_reason" >reason
      kill -KILL "$backup_pid"
    fi
  done
}
# mariadb-backup blames innodb_log_file_size also for races of its own, such as https://jira.mariadb.org/browse/MDEV-39468.
# That message is not among its last lines.
explain_failure() {
  line=$(lines_like '*Was only able to copy log*' <log | head -n 1)
  if [ -z "$line" ]; then
    tail -n 3 log | tr '\n' ' '
    return
  fi
  range=${line#*copy log }
  echo "mariadb-backup copied the redo log only ${range%%;*}: resume, and raise innodb_log_file_size if that repeats"
}
clean_up() {
  if [ -n "$backup_pid" ]; then kill -KILL "$backup_pid" || true; fi
  rm -rf "$datadir"/.[!.]*/"${spool##*/}" "$spool" || true
  wait
}
serve() {
  backup_pid='' number=1
  trap '' HUP
  trap clean_up EXIT
  cd "$spool"
  # LOAD_FILE reads only files that everybody may read. The mode of the spool protects them.
  umask 022
  await_request
  # The sender for a helper pod that was killed may still hold the backup lock. It ends without its spool.
  for other in "${spool%/*}"/.kubectl-stateful-spool-*; do
    if [ "$other" != "$spool" ]; then rm -rf "$other" || true; fi
  done

  # mariadb-backup takes a directory without files for a database, and mbstream refuses a name such as .cache.
  for hidden in "$datadir"/.[!.]*/; do touch "$hidden${spool##*/}" || true; done

  mkfifo stream
  "$backup" --no-defaults --backup --stream=xbstream --target-dir="$spool" --tmpdir="$spool" \
    --databases-exclude=lost+found --user="${user:-root}" --host="$server_host" "$endpoint" >stream 2>log &
  backup_pid=$!
  watch_sessions &
  publish_stream <stream
  code=0
  wait "$backup_pid" || code=$?
  backup_pid=

  if [ "$code" = 0 ]; then
    # Without these files, the official image fails its health check, or upgrades the copy.
    for name in .my-healthcheck.cnf mysql_upgrade_info mariadb_upgrade_info; do
      if [ -r "$datadir/$name" ]; then
        cp "$datadir/$name" "of-image-$name"
        mbstream -c "of-image-$name"
      fi
    done >image-files
    publish_stream <image-files
    echo end >next
  else
    if [ ! -e reason ]; then explain_failure >reason; fi
    printf 'failed %s\n' "$(cat reason)" >next
  fi
  publish
  # The helper pod has requested one more chunk already.
  echo end >next
  publish
  await_request
}

backup=$(command -v mariadb-backup || command -v mariabackup) || failed "the image has no mariadb-backup"
# The kernel may kill the server if its container runs out of memory.
needed_mib=96
read_headroom
if [ -n "$headroom_mib" ] && [ "$headroom_mib" -lt "$needed_mib" ]; then
  failed "mariadb-backup needs $needed_mib MiB of memory, and the limit of the container leaves $headroom_mib MiB: raise the limit"
fi

datadir=$(sql 'SELECT @@datadir;')
endpoint=$(sql "SELECT IF('$server_host' = 'localhost', CONCAT('--socket=', @@socket), CONCAT('--port=', @@port));")
chunk_blocks=$(sql 'SELECT GREATEST(1, LEAST(128, @@GLOBAL.max_allowed_packet DIV 65536 - 1));')
readable=$(sql "SELECT COALESCE(NULLIF(@@secure_file_priv, ''), '/dev/shm');")
spool=$(mktemp -d "${readable%/}/.kubectl-stateful-spool-XXXXXX") ||
  failed "$readable is not writable: set secure_file_priv to a writable directory"
if [ "$(id -u)" = 0 ]; then chown "$(stat -c %u "$datadir/mysql")" "$spool"; fi
(
  # An exec ends only when no process has its streams open.
  exec </dev/null >/dev/null 2>&1 3>&- 9<&-
  serve
) &
ok "${version%% *} $spool $datadir"
