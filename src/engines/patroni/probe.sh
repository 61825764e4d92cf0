# Prints two lines, each after its keyword: the state of the member and that of the cluster. Read-only.
printf 'patroni %s\n' "$member_state"
body=$(fetch "$base/cluster")
case "$body" in '{'*) printf 'cluster %s\n' "$body" ;; esac
