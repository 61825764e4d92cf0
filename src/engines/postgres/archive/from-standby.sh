# Runs on a standby that was a primary: it would recycle its waiting files without archiving them.
# Returns "complete", or the timeline of a file that could not be archived.
set -- "$archive_status"/*.ready
archive_mode=$(sql -c 'SHOW archive_mode')
if [ ! -e "$1" ] || [ "$archive_mode" = always ] || [ "$is_standby" = false ]; then ok complete; fi

upstream=$(sql -F ' ' -c "SELECT received_tli, sender_port, sender_host FROM pg_stat_wal_receiver WHERE status = 'streaming'")
if [ -z "$upstream" ]; then
  # A standby that cannot stream must not block its own rebuild.
  gap_timeline=$((0x$(printf %.8s "${1##*/}")))
  ok "$gap_timeline"
fi
read -r timeline primary_port primary_host <<END
$upstream
END
if [ "$timeline" = 1 ]; then ok complete; fi
primary_server="host='$primary_host' port='$primary_port' user='$user' dbname='$login_database'"
history=$(cat "$dir/pg_wal/$(printf %08X "$timeline").history")
segment_bytes=$(sql -c "SELECT setting FROM pg_settings WHERE name = 'wal_segment_size'")

deadline=$(($(date +%s) + 10))
report_progress() {
  if [ "$(date +%s)" -gt "$deadline" ]; then again "archiving $1"; fi
}
archive_waiting_files report_progress
ok "${gap_timeline:-complete}"
