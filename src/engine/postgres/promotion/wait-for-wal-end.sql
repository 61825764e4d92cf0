-- Waits until this standby has all WAL of the old primary. After a clean shutdown, the last record is the shutdown checkpoint: it
-- starts at its own redo position, and replay ends right after it. The checkpoint must come after the WAL that this standby had
-- before the shutdown.
SET application_name = 'kubectl-stateful promote';
-- A checkpoint now shortens the one that is needed while writes pause.
CHECKPOINT;
SELECT set_config('kubectl_stateful.known', coalesce(greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()), '0/0')::text, false);
\! echo ready >&3
DO $take_over$
DECLARE
  deadline timestamptz := clock_timestamp() + interval '{seconds} s';
  known pg_lsn := current_setting('kubectl_stateful.known');
  segment bigint := (SELECT setting FROM pg_settings WHERE name = 'wal_segment_size');
  seen pg_lsn;
  redo pg_lsn;
  place bigint;
  header int;
  why text;
BEGIN
  LOOP
    IF NOT pg_is_in_recovery() THEN
      RETURN;
    END IF;
    IF EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming') THEN
      why := 'the old primary still streams WAL';
    ELSE
      EXECUTE 'CHECKPOINT';
      SELECT checkpoint_lsn, redo_lsn INTO seen, redo FROM pg_control_checkpoint();
      place := seen - '0/0'::pg_lsn;
      header := CASE WHEN place % 8192 + {record} <= 8192 THEN 0 WHEN (place / 8192 + 1) * 8192 % segment = 0 THEN 40 ELSE 24 END;
      IF seen = redo AND seen >= known AND pg_last_wal_replay_lsn() - seen = ({record} + header + 7) / 8 * 8 THEN
        EXIT;
      END IF;
      why := format('the last WAL of the old primary is missing here: last checkpoint %s, redo %s, replayed up to %s', seen, redo,
        pg_last_wal_replay_lsn());
    END IF;
    IF clock_timestamp() > deadline THEN
      RAISE EXCEPTION 'not promoted: %', why;
    END IF;
    PERFORM pg_sleep(0.01);
  END LOOP;
END
$take_over$;
