# Runs in the container of a MariaDB server that does not respond, and changes nothing. Prints the
# GTIDs from before its last two binary log files, and the transactions in these files that come
# after $candidate_gtids. $binlog_name is the base name of the files. A helper pod sets $given_dir to the
# data directory.
binlog_name=$1 candidate_gtids=$2 dir=${given_dir:-/var/lib/mysql}

set -eu
for process in /proc/[0-9]*; do
  cmdline=$(tr '\0' '\n' 2>/dev/null <"$process/cmdline") || continue
  case "${cmdline%%
*}" in
    mariadbd | */mariadbd | mysqld | */mysqld)
      datadir_flag=$(printf '%s\n' "$cmdline" | values_of --datadir=)
      dir=${datadir_flag:-$dir}
      ;;
  esac
done
cd "$dir"
reader=$(command -v mariadb-binlog || command -v mysqlbinlog) || {
  echo "no mariadb-binlog or mysqlbinlog found to read the binary log" >&2
  exit 127
}
files=$(tail -n 2 "$binlog_name.index")
# File names have no blanks: the server builds them from one word and a number.
# shellcheck disable=SC2086
log=$({ "$reader" --no-defaults --base64-output=decode-rows $files || echo '# unreadable'; } |
  shorten '^# unreadable|Gtid list|^#.*[0-9]+-[0-9]+-[0-9]')
case $log in *'# unreadable'*) echo "the binary log cannot be read completely" >&2 && exit 1 ;; esac
case $log in *'Gtid list ['*) ;; *) echo "the binary log has no list of earlier GTIDs" >&2 && exit 1 ;; esac
before=$(printf '%s\n' "$log" | {
  list=
  while IFS= read -r line; do
    case $list$line in *'Gtid list ['*) list=$list$line ;; esac
    case $list in *']'*) break ;; esac
  done
  list=${list#*'Gtid list ['}
  printf %s "${list%%]*}" | tr -d '# '
})
known=",$candidate_gtids"
lost=$(printf '%s\n' "$log" | while IFS= read -r line; do
  case $line in '#'*end_log_pos*[[:blank:]]'GTID '[0-9]*-*-*) gtid=${line##*GTID } && gtid=${gtid%%[!0-9-]*} ;; *) continue ;; esac
  # The last transaction of its domain that the candidate has.
  case $known in *",${gtid%%-*}-"*) last=${known#*",${gtid%%-*}-"} && last=${last%%,*} ;; *) last=0 ;; esac
  if [ "${gtid##*-}" -gt "${last##*-}" ]; then printf '%s,' "$gtid"; fi
done)
printf 'before %s\nlost %s\n' "$before" "${lost%,}"
