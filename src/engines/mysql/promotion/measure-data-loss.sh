# Runs in the container of a server that does not respond, and changes nothing. Prints the GTIDs
# from before its last two binary log files, and the transactions in these files that are not in the
# set $candidate_gtids. $binlog_name is the base name of the files, and $dir the data directory if
# no server runs.
binlog_name=$1 candidate_gtids=$2 dir=${3:-/var/lib/mysql}

set -eu
for process in /proc/[0-9]*; do
  cmdline=$(tr '\0' '\n' 2>/dev/null <"$process/cmdline") || continue
  case "${cmdline%%
*}" in
    mysqld | */mysqld)
      datadir_flag=$(printf '%s\n' "$cmdline" | values_of --datadir=)
      dir=${datadir_flag:-$dir}
      ;;
  esac
done
cd "$dir"
files=$(tail -n 2 "$binlog_name.index")
first=$(printf '%s\n' "$files" | head -n 1)
before=$(mysqlbinlog --no-defaults "$first" | {
  is_list=
  while IFS= read -r line; do
    case $is_list:$line in
      :*Previous-GTIDs*) is_list=yes ;;
      'yes:# at '* | *GTID_NEXT*) break ;;
      'yes:# '[0-9a-f]*:*) printf %s "${line#??}" ;;
    esac
  done
})
# File names have no blanks: the server builds them from one word and a number.
# shellcheck disable=SC2086
log=$(mysqlbinlog --no-defaults --base64-output=decode-rows --exclude-gtids="$candidate_gtids" $files)
lost=$(printf '%s\n' "$log" | shorten GTID_NEXT | values_of 'SET @@SESSION.GTID_NEXT=' | while IFS=\' read -r _ gtid _; do
  case $gtid in [0-9a-f]*) printf '%s,' "$gtid" ;; esac
done)
printf 'before %s\nlost %s\n' "$before" "${lost%,}"
