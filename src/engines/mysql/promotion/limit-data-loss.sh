# Runs in a helper pod, after `measure-data-loss.sh` has printed $measured. Fails if the transactions
# of a failed primary that the candidate lacks have more than $accepted_bytes.
accepted_bytes=$4

transactions=0 bytes=0
while read -r _ size; do
  if [ -n "$size" ]; then transactions=$((transactions + 1)) bytes=$((bytes + size)); fi
done <<END
$measured
END
loss="committed transactions: $transactions, bytes of binary log: $bytes"
if [ "$bytes" -gt "$accepted_bytes" ]; then failed "more than --accept-loss would be lost ($loss)"; fi
report "lost $loss"
