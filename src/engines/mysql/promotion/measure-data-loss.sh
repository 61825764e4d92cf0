# Runs in the container of a server that does not respond, and changes nothing. Prints the GTIDs from before its last two
# binary log files, and the transactions in these files that are not in the set $2. $1 base name of the binary log files,
# $3 the data directory if no server runs.
set -eu
dir=${3:-/var/lib/mysql}
for process in /proc/[0-9]*; do
  cmdline=$(tr '\0' '\n' 2>/dev/null <"$process/cmdline") || continue
  case "${cmdline%%
*}" in
    mysqld | */mysqld)
      datadir_flag=$(printf '%s\n' "$cmdline" | sed -n 's/^--datadir=//p')
      dir=${datadir_flag:-$dir}
      ;;
  esac
done
cd "$dir"
files=$(tail -n 2 "$1.index")
first=$(printf '%s\n' "$files" | head -n 1)
before=$(mysqlbinlog --no-defaults "$first" | sed -n -e '/Previous-GTIDs/,/^# at /s/^# \([0-9a-f-]*:.*\)/\1/p' -e '/GTID_NEXT/q')
# File names have no blanks: the server builds them from one word and a number.
# shellcheck disable=SC2086
log=$(mysqlbinlog --no-defaults --base64-output=decode-rows --exclude-gtids="$2" $files)
lost=$(printf '%s\n' "$log" | sed -n "s/^SET @@SESSION.GTID_NEXT= *'\([0-9a-f].*\)'.*/\1/p")
printf 'before %s\nlost %s\n' "$(printf %s "$before" | tr -d '\n')" "$(printf %s "$lost" | tr '\n' ',')"
