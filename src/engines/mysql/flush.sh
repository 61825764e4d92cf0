# Writes dirty pages while the server still serves. Its shutdown would write them during the downtime, and might be killed.
# https://dev.mysql.com/doc/refman/8.0/en/innodb-buffer-pool-flushing.html
dirty_mib() {
  row=$(sql "SHOW GLOBAL STATUS LIKE 'Innodb_buffer_pool_bytes_dirty';")
  echo $((${row##*[!0-9]} / 1048576))
}
harmless_mib=8
least=$(dirty_mib)
if [ "$least" -lt "$harmless_mib" ]; then ok; fi

restore=$(sql "SELECT CONCAT('SET GLOBAL innodb_max_dirty_pages_pct = ', @@innodb_max_dirty_pages_pct,
  '; SET GLOBAL innodb_max_dirty_pages_pct_lwm = ', @@innodb_max_dirty_pages_pct_lwm, ';');")
trap 'sql "$restore"' EXIT
trap 'exit 1' HUP INT TERM PIPE
sql 'SET GLOBAL innodb_max_dirty_pages_pct_lwm = 0; SET GLOBAL innodb_max_dirty_pages_pct = 0;'
# Under load the amount stops falling before it is harmless.
deadline=$(($(date +%s) + 45)) stalled_seconds=0
while [ "$least" -ge "$harmless_mib" ] && [ "$stalled_seconds" -lt 5 ] && [ "$(date +%s)" -lt "$deadline" ]; do
  sleep 1
  dirty=$(dirty_mib)
  if [ "$dirty" -lt "$least" ]; then least=$dirty stalled_seconds=0; else stalled_seconds=$((stalled_seconds + 1)); fi
done
trap - EXIT
sql "$restore"
ok
