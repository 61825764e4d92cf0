# Functions that read the WAL in the data directory $dir, with the programs in $bin.
# Sets $timeline. It is read from the file names: pg_control is updated only at the next checkpoint.
find_timeline() {
  newest=
  for file in "$dir"/pg_wal/????????????????????????; do
    case ${file##*/} in *[!0-9A-F]*) ;; *) newest=${file##*/} ;; esac
  done
  timeline=$((0x$(printf %.8s "${newest:?no WAL found}")))
}
# pg_waldump always ends with an error: the message contains the end-of-WAL LSN.
dump() {
  "$bin/pg_waldump" -p "$dir/pg_wal" -t "$timeline" -s "$@" 2>&1 | shorten 'desc: COMMIT|^pg_waldump:' | while IFS= read -r line; do
    case $line in
      *'rmgr: Transaction '*'desc: COMMIT'*) echo commit ;;
      pg_waldump:*error:* | pg_waldump:*fatal:* | pg_waldump:*FATAL:*) line=${line#*:*:} && printf 'message %s\n' "${line#"${line%%[! ]*}"}" ;;
    esac
  done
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
  commits=$(($(printf '%s\n' "$log" | values_of commit | wc -l)))
  message=$(printf '%s\n' "$log" | values_of 'message ' | tail -n 1 | tr -d '"\\')
  end= rest=$message
  while [ "$rest" != "${rest#*' at '}" ]; do
    rest=${rest#*' at '}
    case ${rest%%[!0-9A-F/]*} in ?*/?*) end=${rest%%[!0-9A-F/]*} ;; esac
  done
  case "$message" in *'could not find a valid record after'*) end=$1 ;; esac
}
