# Runs in a helper pod, after `measure-data-loss-mariadb.sh` has printed $measured. Fails if a failed
# primary has transactions that are not in $candidate_gtids.
candidate_gtids=$2

# shellcheck disable=SC2046 # several words
set -- $(printf '%s\n' "$measured" | values_of lost | tr ',' ' ')
if [ "$#" != 0 ]; then failed "more than --accept-loss would be lost (committed transactions: $#)"; fi
# Only the last files were read. The first part of a GTID is its domain, the last one its highest number.
for needed in $(printf '%s\n' "$measured" | values_of before | tr ',' ' '); do
  has=0
  for known in $(echo "$candidate_gtids" | tr ',' ' '); do
    if [ "${known%%-*}" = "${needed%%-*}" ] && [ "${known##*-}" -gt "$has" ]; then has=${known##*-}; fi
  done
  if [ "${needed##*-}" -gt "$has" ]; then failed "the candidate is more than two binary log files behind"; fi
done
report "lost committed transactions: 0"
