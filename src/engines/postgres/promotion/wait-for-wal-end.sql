-- Waits until this standby has all WAL of the old primary. After a clean shutdown, the last record is the shutdown checkpoint: it
-- starts at its own redo position, and replay ends right after it. The checkpoint must come after the WAL that this standby had
-- before the shutdown.
-- Checkpoint now, so that the checkpoint during the write pause is faster.
CHECKPOINT;
SELECT set_config('kubectl_stateful.lsn_before_shutdown', coalesce({earliest}, '0/0')::text, false);
\! echo ready >&3
DO $wait$
DECLARE
  deadline timestamptz := clock_timestamp() + interval '{seconds} s';
  lsn_before_shutdown pg_lsn := current_setting('kubectl_stateful.lsn_before_shutdown');
  segment bigint := (SELECT setting FROM pg_settings WHERE name = 'wal_segment_size');
  last_checkpoint pg_lsn;
  redo pg_lsn;
  checkpoint_offset bigint;
  header int;
  timeline bigint := (SELECT received_tli FROM pg_stat_wal_receiver);
  is_streaming boolean;
  is_shutdown_checkpoint boolean;
  start bigint;
  bytes bytea;
  why text;
BEGIN
  LOOP
    IF NOT pg_is_in_recovery() THEN
      RETURN;
    END IF;
    is_streaming := EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming');
    -- Reading the last record is faster than a restartpoint, once earlier rounds have filled the caches. It matches on a little-endian
    -- machine, unless it spans two pages: length, info and resource manager of a shutdown checkpoint, and its own position as redo.
    start := pg_last_wal_replay_lsn() - '0/0'::pg_lsn - ({record} + 7) / 8 * 8;
    bytes := pg_read_binary_file('pg_wal/' || upper(lpad(to_hex(timeline), 8, '0') || lpad(to_hex(start >> 32), 8, '0')
      || lpad(to_hex(start % 4294967296 / segment), 8, '0')), start % segment, 34, true);
    is_shutdown_checkpoint := length(bytes) = 34 AND start >= lsn_before_shutdown - '0/0'::pg_lsn
      AND substr(bytes, 1, 4) = set_byte('\x00000000', 0, {record}) AND substr(bytes, 17, 2) = '\x0000'
      AND (SELECT bool_and(get_byte(bytes, 26 + place) = (start >> 8 * place) & 255) FROM generate_series(0, 7) AS place);
    EXIT WHEN is_shutdown_checkpoint;
    IF is_streaming THEN
      why := 'the old primary still streams WAL';
    ELSE
      EXECUTE 'CHECKPOINT';
      SELECT checkpoint_lsn, redo_lsn INTO last_checkpoint, redo FROM pg_control_checkpoint();
      checkpoint_offset := last_checkpoint - '0/0'::pg_lsn;
      header := CASE WHEN checkpoint_offset % 8192 + {record} <= 8192 THEN 0
        WHEN (checkpoint_offset / 8192 + 1) * 8192 % segment = 0 THEN 40 ELSE 24 END;
      IF last_checkpoint = redo AND last_checkpoint >= lsn_before_shutdown
        AND pg_last_wal_replay_lsn() - last_checkpoint = ({record} + header + 7) / 8 * 8 THEN
        EXIT;
      END IF;
      why := format('this standby has not replayed the shutdown checkpoint of the old primary: last checkpoint %s, redo %s, replayed up to %s',
        last_checkpoint, redo, pg_last_wal_replay_lsn());
      {end conflicts}
    END IF;
    IF clock_timestamp() > deadline THEN
      RAISE EXCEPTION 'not promoted: %', why;
    END IF;
    PERFORM pg_sleep(0.002);
  END LOOP;
END
$wait$;
