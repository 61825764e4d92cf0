# Lets a standby replay the WAL that it has received so far. $end_conflicts ends the transactions that block this.
end_conflicts=$1

attempt connect -c "DO \$\$
DECLARE
  received pg_lsn := pg_last_wal_receive_lsn();
  deadline timestamptz := clock_timestamp() + interval '10 s';
BEGIN
  WHILE pg_is_in_recovery() AND pg_last_wal_replay_lsn() < received LOOP
    $end_conflicts
    -- The last record may be incomplete.
    EXIT WHEN EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup'
      AND wait_event IN ('RecoveryRetrieveRetryInterval', 'RecoveryWalAll', 'RecoveryWalStream'));
    IF clock_timestamp() > deadline THEN
      RAISE EXCEPTION 'replayed up to %, received up to %', pg_last_wal_replay_lsn(), received;
    END IF;
    PERFORM pg_sleep(0.05);
  END LOOP;
END \$\$"
ok
