DO $promote$
-- Returns as soon as this server accepts writes. pg_promote() itself checks that only every 100 ms.
DECLARE
  deadline timestamptz := clock_timestamp() + interval '{seconds} s';
  last_request_at timestamptz := clock_timestamp();
BEGIN
  IF pg_is_in_recovery() THEN
    PERFORM pg_promote(false);
  END IF;
  WHILE pg_is_in_recovery() LOOP
    IF clock_timestamp() > deadline THEN
      RAISE EXCEPTION 'promotion requested, but not completed within {seconds} s';
    END IF;
    -- If the startup process gets the request while it reconnects to the old primary, it sleeps for wal_retrieve_retry_interval
    -- (5 s) first. Another request wakes it up. The extra request may leave a promote file, which PostgreSQL removes at startup.
    IF clock_timestamp() > last_request_at + interval '5 ms' AND EXISTS (
      SELECT FROM pg_stat_activity WHERE backend_type = 'startup' AND wait_event = 'RecoveryRetrieveRetryInterval'
    ) THEN
      BEGIN
        PERFORM pg_promote(false);
      EXCEPTION WHEN object_not_in_prerequisite_state THEN
        NULL; -- It was promoted in the meantime.
      END;
      last_request_at := clock_timestamp();
    END IF;
    {end conflicts}
    PERFORM pg_sleep(0.005);
    -- The rest of the replay must not wait for the snapshot of this block.
    COMMIT;
  END LOOP;
END
$promote$;
