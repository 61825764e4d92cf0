# Runs in a helper pod, and only reads. Fails if a failed primary has commits in more than
# $accepted_bytes of WAL that the candidate lacks. $input_file has the output of `wal-end.sh` from
# the candidate.
candidate_timeline=$1 accepted_bytes=$2

from=$(tr -cd '0-9A-F/' <"$input_file")
bin=$(dirname "$(command -v pg_waldump)")
open_wal "$dir" "$bin"
if [ "$wal_timeline" != "$candidate_timeline" ]; then failed "its data is on timeline $wal_timeline, the candidate on $candidate_timeline"; fi
count_commits "$from"
if [ -z "$wal_end" ]; then failed "the end of its WAL was not found: $wal_message"; fi
lost=$(((0x${wal_end%/*} - 0x${from%/*}) * 4294967296 + 0x${wal_end#*/} - 0x${from#*/}))
loss="committed transactions: $wal_commits, bytes of WAL: $lost"
if [ "$wal_commits" != 0 ] && [ "$lost" -gt "$accepted_bytes" ]; then failed "more than --accept-loss would be lost ($loss)"; fi
report "lost $loss"
