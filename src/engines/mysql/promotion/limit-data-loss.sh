# Runs in a helper pod, after `measure-data-loss.sh` has printed $measured. Fails if a failed primary has transactions that are not in $2.
lost=$(printf '%s\n' "$measured" | sed -n 's/^lost *//p' | tr ',' '\n' | grep -c . || true)
if [ "$lost" != 0 ]; then failed "more than --accept-loss would be lost (committed transactions: $lost)"; fi
# Only the last files were read. The first part of a GTID is its server or domain, the last one its highest number.
printf '%s\n' "$measured" | sed -n 's/^before *//p' | tr ',' '\n' | awk -v known="$2" '
  function origin(gtids) { return substr(gtids, 1, index(gtids, gtids ~ /:/ ? ":" : "-")) }
  function last(gtids) { sub(/.*[-:]/, "", gtids); return gtids + 0 }
  BEGIN { for (i = split(known, all, ","); i > 0; i--) if (last(all[i]) > has[origin(all[i])]) has[origin(all[i])] = last(all[i]) }
  /./ && last($0) > has[origin($0)] { exit 1 }' || failed "the candidate is more than two binary log files behind"
report "lost committed transactions: 0"
