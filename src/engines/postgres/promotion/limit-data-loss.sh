# Runs in a helper pod, and only reads. Fails if a failed primary has commits in more than $4 bytes of WAL that the candidate lacks.
# $1 file with the output of `wal-end.sh` from the candidate, $2 data directory, $3 timeline of the candidate.
export LC_ALL=C
wait_for_input "$1"
from=$(tr -cd '0-9A-F/' <"$1") dir=$2
for bin in /usr/lib/postgresql/*/bin /opt/bitnami/postgresql/bin /usr/pgsql-*/bin; do
  if [ -x "$bin/pg_waldump" ]; then PATH="$PATH:$bin"; fi
done
bin=$(dirname "$(command -v pg_waldump)")
find_timeline
if [ "$timeline" != "$3" ]; then failed "its data is on timeline $timeline, the candidate on $3"; fi
count_commits "$from"
if [ -z "$end" ]; then failed "the end of its WAL was not found: $message"; fi
lost=$(((0x${end%/*} - 0x${from%/*}) * 4294967296 + 0x${end#*/} - 0x${from#*/}))
loss="committed transactions: $commits, bytes of WAL: $lost"
if [ "$commits" != 0 ] && [ "$lost" -gt "$4" ]; then failed "more than --accept-loss would be lost ($loss)"; fi
report "lost $loss"
