# Functions that read the WAL of a data directory. Their results are in variables named wal_*.
# Selects the data directory $1 and the programs in $2, and sets $wal_timeline. That is read from
# the file names: pg_control is updated only at the next checkpoint.
open_wal() {
  wal_dir=$1/pg_wal wal_programs=$2
  newest=
  for file in "$wal_dir"/????????????????????????; do
    case ${file##*/} in *[!0-9A-F]*) ;; *) newest=${file##*/} ;; esac
  done
  wal_timeline=$((0x$(printf %.8s "${newest:?no WAL found}")))
}
# pg_waldump always ends with an error: the message contains the end-of-WAL LSN.
dump() {
  "$wal_programs/pg_waldump" -p "$wal_dir" -t "$wal_timeline" -s "$@" 2>&1 | shorten 'desc: COMMIT|^pg_waldump:' | while IFS= read -r line; do
    case $line in
      *'rmgr: Transaction '*'desc: COMMIT'*) echo commit ;;
      pg_waldump:*error:* | pg_waldump:*fatal:* | pg_waldump:*FATAL:*) line=${line#*:*:} && printf 'message %s\n' "${line#"${line%%[! ]*}"}" ;;
    esac
  done
}
# Sets $wal_commits to the number of commits after the position $start_lsn, $wal_end to the end of the WAL,
# and $wal_message to the last one of pg_waldump. If $wal_end is empty, the WAL was not read completely, and
# there may be more commits.
count_commits() {
  start_lsn=$1
  size=$(wc -c <"$wal_dir/$newest")
  log=$(dump "$start_lsn") || true
  # Unless segments are named, it reads their size from the header of any one, and a preallocated segment has none.
  case $log in *'WAL segment size'*)
    log=$(dump "$start_lsn" "$(printf %08X "$wal_timeline" "0x${start_lsn%/*}" $((0x${start_lsn#*/} / size)))" "$newest") || true
    ;;
  esac
  wal_commits=$(($(printf '%s\n' "$log" | values_of commit | wc -l)))
  wal_message=$(printf '%s\n' "$log" | values_of 'message ' | tail -n 1 | tr -d '\\"')
  wal_end='' rest=$wal_message
  while [ "$rest" != "${rest#*' at '}" ]; do
    rest=${rest#*' at '}
    case ${rest%%[!0-9A-F/]*} in ?*/?*) wal_end=${rest%%[!0-9A-F/]*} ;; esac
  done
  case "$wal_message" in *'could not find a valid record after'*) wal_end=$start_lsn ;; esac
  # After a switch of segments, the next one may not exist until something is written. An empty file does not tell their size.
  [ "$size" -gt 0 ] || return 0
  high=${newest#????????} && high=$((0x${high%????????})) low=$(((0x${newest#????????????????} + 1) * size))
  high=$((high + (low >> 32))) low=$((low & 0xFFFFFFFF))
  next_segment=$(printf %08X "$wal_timeline" "$high" $((low / size)))
  case "$wal_message" in *"could not find file $next_segment"*) wal_end=$(printf %X/%X "$high" "$low") ;; esac
}
