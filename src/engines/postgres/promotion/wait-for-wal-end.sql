-- Waits until this standby has all WAL of the old primary. After a clean shutdown, the last record is the shutdown checkpoint: it
-- starts at its own redo position, and replay ends right after it. The checkpoint must come after the WAL that this standby had
-- before the shutdown. `CreateCheckPoint` makes sure that no WAL follows a shutdown checkpoint:
-- https://github.com/postgres/postgres/blob/REL_18_STABLE/src/backend/access/transam/xlog.c
-- Checkpoint now, so that the checkpoint during the write pause is faster.
CHECKPOINT;
SELECT set_config('kubectl_stateful.lsn_before_shutdown', coalesce({earliest}, '0/0')::text, false);
-- All checkpoint records of a major version have the same size, so the last one shows it. A record begins with its size, which is never
-- split between pages, in the byte order of the machine: the wrong order gives a much larger number.
-- https://github.com/postgres/postgres/blob/REL_18_STABLE/src/include/access/xlogrecord.h
DO $measure$
DECLARE
  segment bigint := (SELECT setting FROM pg_settings WHERE name = 'wal_segment_size');
  start bigint := (SELECT checkpoint_lsn - '0/0'::pg_lsn FROM pg_control_checkpoint());
  suffix text := upper(lpad(to_hex(start >> 32), 8, '0') || lpad(to_hex(start % 4294967296 / segment), 8, '0'));
  -- The first segment of a timeline has the earlier records too, and the segment of the earlier timeline may be gone.
  file text := (SELECT max(name COLLATE "C") FROM pg_ls_dir('pg_wal') AS name WHERE length(name) = 24 AND right(name, 16) = suffix);
  bytes bytea := pg_read_binary_file('pg_wal/' || file, start % segment, 4);
  record_bytes numeric := (SELECT least(sum(get_byte(bytes, place)::bigint << 8 * place), sum(get_byte(bytes, 3 - place)::bigint << 8 * place))
    FROM generate_series(0, 3) AS place);
BEGIN
  IF record_bytes IS NULL OR record_bytes NOT BETWEEN 34 AND 8000 THEN
    RAISE EXCEPTION 'not promoted: pg_wal of this standby has no record at its last checkpoint';
  END IF;
  PERFORM set_config('kubectl_stateful.checkpoint_bytes', record_bytes::text, false);
END
$measure$;
\! echo ready >&3
DO $wait$
DECLARE
  deadline timestamptz := clock_timestamp() + interval '{seconds} s';
  lsn_before_shutdown pg_lsn := current_setting('kubectl_stateful.lsn_before_shutdown');
  segment bigint := (SELECT setting FROM pg_settings WHERE name = 'wal_segment_size');
  record_bytes int := current_setting('kubectl_stateful.checkpoint_bytes');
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
    -- With another layout it never matches, and pg_control decides.
    start := pg_last_wal_replay_lsn() - '0/0'::pg_lsn - (record_bytes + 7) / 8 * 8;
    bytes := pg_read_binary_file('pg_wal/' || upper(lpad(to_hex(timeline), 8, '0') || lpad(to_hex(start >> 32), 8, '0')
      || lpad(to_hex(start % 4294967296 / segment), 8, '0')), start % segment, 34, true);
    is_shutdown_checkpoint := length(bytes) = 34 AND start >= lsn_before_shutdown - '0/0'::pg_lsn
      AND substr(bytes, 1, 4) = set_byte(set_byte('\x00000000', 0, record_bytes % 256), 1, record_bytes / 256)
      AND substr(bytes, 17, 2) = '\x0000'
      AND (SELECT bool_and(get_byte(bytes, 26 + place) = (start >> 8 * place) & 255) FROM generate_series(0, 7) AS place);
    EXIT WHEN is_shutdown_checkpoint;
    IF is_streaming THEN
      why := 'the old primary still streams WAL';
    ELSE
      EXECUTE 'CHECKPOINT';
      SELECT checkpoint_lsn, redo_lsn INTO last_checkpoint, redo FROM pg_control_checkpoint();
      checkpoint_offset := last_checkpoint - '0/0'::pg_lsn;
      header := CASE WHEN checkpoint_offset % 8192 + record_bytes <= 8192 THEN 0
        WHEN (checkpoint_offset / 8192 + 1) * 8192 % segment = 0 THEN 40 ELSE 24 END;
      IF last_checkpoint = redo AND last_checkpoint >= lsn_before_shutdown
        AND pg_last_wal_replay_lsn() - last_checkpoint = (record_bytes + header + 7) / 8 * 8 THEN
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
    -- Replay would wait for the snapshot of this block, if the primary has removed dead rows since it began.
    COMMIT;
  END LOOP;
END
$wait$;
