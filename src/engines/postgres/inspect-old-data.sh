# Runs in a helper pod, and only reads. Fails unless $dir is the data directory of a standby that can catch up with a primary.
# $input_file has the output of `oldest-wal.sh` from that primary. $1 is `slot` if that has kept the WAL.
received=$(tr -cd '0-9A-F ' <"$input_file")
system=${received% *} oldest=${received#* }
control=$(pg_controldata -D "$dir") || failed "the old data cannot be read"
field() {
  printf '%s\n' "$control" | while IFS=: read -r name value; do
    if [ "$name" = "$1" ]; then printf %s "${value#"${value%%[! ]*}"}"; fi
  done
}

[ "$(field 'Database system identifier')" = "$system" ] || failed "the old data is that of another database"
case $(field 'Database cluster state') in *' in recovery' | *' archive recovery') ;; *) failed "the old data is that of a primary" ;; esac
# A standby has at least the WAL up to this position, and asks for the rest from the beginning of its segment.
position=$(field 'Minimum recovery ending location')
size=$(field 'Bytes per WAL segment')
needed=$(((0x${position%/*} << 32) + 0x${position#*/} / size))
if [ "${1-}" != slot ] && [ "$needed" -lt "$((0x$oldest))" ]; then failed "the old data ends at $position, and the primary has removed the WAL after that"; fi
report "it ends at $position"
