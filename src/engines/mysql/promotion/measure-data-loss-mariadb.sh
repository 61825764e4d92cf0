# Runs in the container of a MariaDB server that does not respond, and changes nothing. Prints the GTIDs from before its last
# two binary log files, and the transactions in these files that come after $2. $1 base name of the binary log files,
# $3 the data directory if no server runs.
set -eu
dir=${3:-/var/lib/mysql}
for process in /proc/[0-9]*; do
  cmdline=$(tr '\0' '\n' 2>/dev/null <"$process/cmdline") || continue
  case "${cmdline%%
*}" in
    mariadbd | */mariadbd | mysqld | */mysqld)
      datadir_flag=$(printf '%s\n' "$cmdline" | sed -n 's/^--datadir=//p')
      dir=${datadir_flag:-$dir}
      ;;
  esac
done
cd "$dir"
reader=$(command -v mariadb-binlog || command -v mysqlbinlog) || {
  echo "no mariadb-binlog or mysqlbinlog found to read the binary log" >&2
  exit 127
}
files=$(tail -n 2 "$1.index")
# File names have no blanks: the server builds them from one word and a number.
# shellcheck disable=SC2086
log=$({ "$reader" --no-defaults --base64-output=decode-rows $files || echo '# unreadable'; } |
  grep -E '^# unreadable|Gtid list|^#.*[0-9]+-[0-9]+-[0-9]')
case $log in *'# unreadable'*) echo "the binary log cannot be read completely" >&2 && exit 1 ;; esac
first=$(printf '%s\n' "$log" | sed -n '/Gtid list \[/,/\]/p' | sed '/\]/q' | tr -d '\n')
case $first in *'Gtid list ['*) ;; *) echo "the binary log has no list of earlier GTIDs" >&2 && exit 1 ;; esac
before=$(printf %s "$first" | sed 's/.*Gtid list \[\([^]]*\)\].*/\1/' | tr -d '# ')
lost=$(printf '%s\n' "$log" | sed -n 's/^#.*end_log_pos.*[[:blank:]]GTID \([0-9]*-[0-9]*-[0-9]*\).*/\1/p' |
  awk -F - -v known="$2" '
    BEGIN {
      n = split(known, all, ",")
      for (i = 1; i <= n; i++) { split(all[i], one, "-"); last[one[1]] = one[3] }
    }
    !($1 in last) || $3 + 0 > last[$1] + 0')
printf 'before %s\nlost %s\n' "$before" "$(printf %s "$lost" | tr '\n' ',')"
