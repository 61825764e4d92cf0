# Waits until this node and the others are one ring with one schema, and gives it every row that another replica has.
# Its bootstrap has read each range from only one replica, and a seed has no bootstrap at all.
count_lines() { # PATTERN TEXT
  printf '%s\n' "$2" | lines_like "$1" | wc -l
}
is_in_ring() {
  ring=$(run_nodetool status) && [ "$(count_lines 'UN *' "$ring")" -gt 1 ] && [ "$(count_lines 'D? *' "$ring")" = 0 ] &&
    schemas=$(run_nodetool describecluster) && [ "$(count_lines '*-*-*-*-*: [[]*' "$schemas")" = 1 ]
}
attempts=30
until is_in_ring; do
  attempts=$((attempts - 1))
  [ "$attempts" != 0 ] || failed "the node is not in one ring with the others, or one of them is down"
  sleep 4
done
run_nodetool repair --full || failed "the repair has failed, and can be repeated"
