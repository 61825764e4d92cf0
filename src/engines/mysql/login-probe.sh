# Tests a new connection of this replica to its source: an open one outlives a change of its password.
# Prints "accepted", "rejected ERROR", or "untested".
test_replica_login() {
  # A failover must not wait for a source that is down.
  is_receiving || return
  read_fields
  has_account || return
  if log_in_as_replica "$(replica_status '' _Host)" "$(replica_status '' _Port)"; then
    echo accepted
    return
  fi
  case $reply in
    *'ERROR '[0-9]*) printf 'rejected ERROR %s\n' "${reply##*ERROR }" ;;
    *) return 1 ;;
  esac
}
test_replica_login || echo untested
