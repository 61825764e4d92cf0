# Runs in the container of a server that does not respond: finds the end of its WAL, and counts the
# commits after $replicated_end on timeline $candidate_timeline. Read-only.
replicated_end=$1 candidate_timeline=$2

set -eu
export LC_ALL=C
dir='' bin=''
for process in /proc/[0-9]*; do
  exe=$(readlink "$process/exe" 2>/dev/null) || continue
  case "$exe" in
    */postgres)
      if [ -e "$process/cwd/PG_VERSION" ]; then
        dir=$(readlink "$process/cwd")
        bin=${exe%/*}
        break
      fi
      ;;
  esac
done
# /proc/PID/cwd of another user's process may not be readable; its command line is.
if [ -z "$dir" ]; then
  for process in /proc/[0-9]*; do
    cmdline=$(tr '\0' '\n' 2>/dev/null <"$process/cmdline") || continue
    case "${cmdline%%
*}" in
      */postgres)
        bin=${cmdline%%/postgres
*}
        dir=$(printf '%s\n' "$cmdline" | values_after -D)$(printf '%s\n' "$cmdline" | values_of -D)
        if [ -e "$dir/PG_VERSION" ]; then break; fi
        dir=
        ;;
    esac
  done
fi
if [ -z "$dir" ]; then
  dir=${PGDATA:-${PATRONI_POSTGRESQL_DATA_DIR:?data directory unknown}}
  bin=$(dirname "$(command -v postgres)")
fi
open_wal "$dir" "$bin"
if [ "$wal_timeline" != "$candidate_timeline" ]; then
  printf '{"from":"%s","end":null,"commits":0,"said":"it is on timeline %s, the candidate on %s"}\n' "$replicated_end" "$wal_timeline" "$candidate_timeline"
  exit
fi
count_commits "$replicated_end"
printf '{"from":"%s","end":%s,"commits":%s,"said":"%s"}\n' "$replicated_end" "$(if [ -n "$wal_end" ]; then printf '"%s"' "$wal_end"; else printf null; fi)" "$wal_commits" "$wal_message"
