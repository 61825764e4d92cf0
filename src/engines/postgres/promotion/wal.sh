# Functions that read the WAL in the data directory $dir, with the programs in $bin.
# Sets $timeline. It is read from the file names: pg_control is updated only at the next checkpoint.
find_timeline() {
  newest=$(find "$dir/pg_wal/" -name '[0-9A-F]*' | sed -n 's/.*\/\([0-9A-F]\{24\}\)$/\1/p' | sort | tail -n 1)
  timeline=$((0x$(printf %.8s "${newest:?no WAL found}")))
}
# pg_waldump always ends with an error: the message contains the end-of-WAL LSN.
dump() {
  "$bin/pg_waldump" -p "$dir/pg_wal" -t "$timeline" -s "$@" 2>&1 |
    sed -n -e 's/.*rmgr: Transaction .*desc: COMMIT.*/commit/p' -e 's/^pg_waldump: *\(error\|fatal\): */message /p' -e 's/^pg_waldump: FATAL: */message /p'
}
# Sets $commits to the number of commits after the position $1, $end to the end of the WAL, and $message to the last one of pg_waldump.
# If $end is empty, the WAL was not read completely, and there may be more commits.
count_commits() {
  log=$(dump "$1") || true
  # Unless segments are named, it reads their size from the header of any one, and a preallocated segment has none.
  case $log in *'WAL segment size'*)
    size=$(wc -c <"$dir/pg_wal/$newest")
    log=$(dump "$1" "$(printf %08X "$timeline" "0x${1%/*}" $((0x${1#*/} / size)))" "$newest") || true
    ;;
  esac
  commits=$(printf '%s\n' "$log" | grep -c '^commit$' || true)
  message=$(printf '%s\n' "$log" | sed -n 's/^message //p' | tail -n 1 | tr -d '"\\')
  end=$(printf '%s\n' "$message" | sed -n 's/.* at \([0-9A-F]*\/[0-9A-F]*\).*/\1/p')
  case "$message" in *'could not find a valid record after'*) end=$1 ;; esac
}
