# Runs in a helper pod, and only reads. Fails if a failed primary has commits in more than
# $accepted_bytes of WAL that the candidate lacks. $input_file has the output of `wal-end.sh` from
# the candidate.
input_file=$1 dir=$2 candidate_timeline=$3 accepted_bytes=$4
# $dir is that of another member, whose StatefulSet may set another PGDATA.
if [ ! -e "$dir/PG_VERSION" ] && [ -e "${PGDATA-}/PG_VERSION" ]; then dir=$PGDATA; fi

export LC_ALL=C
wait_for_input "$input_file"
from=$(tr -cd '0-9A-F/' <"$input_file")
for bin in /usr/lib/postgresql/*/bin /opt/bitnami/postgresql/bin /usr/pgsql-*/bin; do
  if [ -x "$bin/pg_waldump" ]; then PATH="$PATH:$bin"; fi
done
bin=$(dirname "$(command -v pg_waldump)")
open_wal "$dir" "$bin"
if [ "$wal_timeline" != "$candidate_timeline" ]; then failed "its data is on timeline $wal_timeline, the candidate on $candidate_timeline"; fi
count_commits "$from"
if [ -z "$wal_end" ]; then failed "the end of its WAL was not found: $wal_message"; fi
lost=$(((0x${wal_end%/*} - 0x${from%/*}) * 4294967296 + 0x${wal_end#*/} - 0x${from#*/}))
loss="committed transactions: $wal_commits, bytes of WAL: $lost"
if [ "$wal_commits" != 0 ] && [ "$lost" -gt "$accepted_bytes" ]; then failed "more than --accept-loss would be lost ($loss)"; fi
report "lost $loss"
