# Runs in a helper pod: turns the append-only file that a server has not loaded into its snapshot. The earlier snapshot is kept beside
# that file. $1 is the run ID of that server.
kept=
while read -r _ _ _ _ mount _; do
  case $mount in / | /proc* | /sys* | /dev*) continue ;; esac
  for found in "$mount/kubectl-stateful.not-loaded.$1" "$mount"/*/"kubectl-stateful.not-loaded.$1" "$mount"/*/*/"kubectl-stateful.not-loaded.$1"; do
    if [ -r "$found/names" ]; then kept=$found; fi
  done
done </proc/self/mountinfo
[ -n "$kept" ] || failed "no volume has the directory kubectl-stateful.not-loaded.$1"
[ ! -e "$kept/loaded" ] || failed "the files in $kept were loaded before, and the server may have newer writes by now"
{ read -r snapshot && read -r aof_file && read -r aof_directory; } <"$kept/names" || failed "cannot read $kept/names"
snapshot=${kept%/*}/${snapshot##*/} aof_file=${aof_file##*/} aof_directory=${aof_directory##*/}
[ -s "$kept/$aof_file" ] || [ -s "$kept/$aof_directory/$aof_file.manifest" ] || failed "$kept has no append-only file"

PATH=$PATH:/opt/bitnami/redis/bin:/opt/bitnami/valkey/bin
server=$(command -v redis-server || command -v valkey-server) || no_client "no redis-server or valkey-server found"
scratch=$(mktemp -d /dev/shm/server.XXXXXX) || exit
trap 'rm -rf "$scratch"' EXIT
unset REDISCLI_AUTH VALKEYCLI_AUTH
private_cli() { "${server%-server}-cli" -s "$scratch/s" "$@" 2>&1; }

set -- --appendfilename "$aof_file"
if [ -d "$kept/$aof_directory" ]; then set -- "$@" --appenddirname "$aof_directory"; fi
for module in /usr/local/lib/redis/modules/*.so; do
  if [ -e "$module" ]; then set -- "$@" --loadmodule "$module"; fi
done
rm -f "$kept/newer.rdb"
"$server" --port 0 --unixsocket "$scratch/s" --dir "$kept" --dbfilename newer.rdb --save '' --databases 1024 --appendonly yes \
  --auto-aof-rewrite-percentage 0 "$@" </dev/null >"$scratch/log" 2>&1 &
process=$!
until [ "$(private_cli PING)" = PONG ]; do
  kill -0 "$process" 2>/dev/null || failed "the file cannot be loaded: $(tail -n 3 "$scratch/log")"
  sleep 0.2
done
reply=$(private_cli SAVE)
private_cli SHUTDOWN NOSAVE >/dev/null
wait "$process"
[ "$reply" = OK ] || failed "the snapshot cannot be saved: $(tail -n 5 "$scratch/log")"

if [ -e "$snapshot" ]; then
  chown "$(stat -c %u:%g "$snapshot")" "$kept/newer.rdb" 2>/dev/null
  mv "$snapshot" "$kept/older.rdb" || exit
fi
mv "$kept/newer.rdb" "$snapshot" && : >"$kept/loaded" && sync "$snapshot" "${kept%/*}" || exit
echo "$snapshot has the last writes again; the earlier snapshot is in $kept"
