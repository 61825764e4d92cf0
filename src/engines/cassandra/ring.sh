# Defines the functions of the scripts that replace a node.

# Prints the line of the node with the host ID $1 in the ring, if it has one.
ring_line_of() {
  ring=$(run_nodetool status) && printf '%s\n' "$ring" | lines_like "*$1*"
}
count_lines() { # PATTERN TEXT
  printf '%s\n' "$2" | lines_like "$1" | wc -l
}
# Whether this node and the others are one ring with one schema, and all of them are up.
is_in_ring() {
  ring=$(run_nodetool status) && [ "$(count_lines 'UN *' "$ring")" -gt 1 ] && [ "$(count_lines 'D? *' "$ring")" = 0 ] &&
    schemas=$(run_nodetool describecluster) && [ "$(count_lines '*-*-*-*-*: [[]*' "$schemas")" = 1 ]
}
# For a call that may take hours. With the lock of `run_nodetool`, each query would wait for it.
run_long_nodetool() {
  has_room 80 || failed "the container has less than 80 MiB free below its memory limit"
  call_nodetool "$@"
}
