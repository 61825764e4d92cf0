# Prints a line for each keyword: the state of the member, that of the cluster, and the life of the leader key. Read-only.
printf 'patroni %s\n' "$member_state"
body=$(fetch "$base/cluster")
case "$body" in '{'*) printf 'cluster %s\n' "$body" ;; *) exit 0 ;; esac
# The rest of the configuration may have passwords.
body=$(fetch "$base/config") || true
case "$body" in
  *'"ttl": '[1-9]*) ttl=${body#*'"ttl": '} && printf 'ttl %s\n' "${ttl%%[!0-9]*}" ;;
  '{'*'"ttl"'*) ;;
  '{'*) echo 'ttl 30' ;;
esac
