-- Replay would cancel these queries too, but only after max_standby_streaming_delay.
PERFORM pg_stat_clear_snapshot();
PERFORM pg_terminate_backend(pid) FROM pg_stat_activity
WHERE backend_type = 'client backend' AND xact_start IS NOT NULL
AND NOT (usename = current_user AND application_name LIKE 'kubectl-stateful%'
  AND coalesce(host(client_addr), '127.0.0.1') = '127.0.0.1') AND EXISTS (
  SELECT FROM pg_stat_activity
  WHERE backend_type = 'startup' AND (wait_event_type IN ('Lock', 'BufferPin') OR wait_event LIKE 'RecoveryConflict%')
);
