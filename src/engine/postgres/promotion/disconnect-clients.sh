# Disconnects the clients of a standby.
disconnect() {
  sql -c "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
    WHERE backend_type = 'client backend' AND application_name NOT LIKE 'kubectl-stateful%'"
}
disconnect_repeatedly
ok
