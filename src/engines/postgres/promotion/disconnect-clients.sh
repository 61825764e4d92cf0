# Disconnects the clients of a standby.
disconnect() {
  sql -c "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
    WHERE backend_type = 'client backend' AND NOT (usename = current_user AND application_name LIKE 'kubectl-stateful%'
      AND coalesce(host(client_addr), '127.0.0.1') = '127.0.0.1')"
}
disconnect_repeatedly 1 5
ok
