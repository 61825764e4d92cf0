-- One JSON document about one server: the same statement for PostgreSQL 12 and later, primary or standby.
-- Views are returned as whole rows: their columns differ between versions. conninfo is removed: it holds passwords.
-- Client sessions exclude Patroni's two and those of this tool. Any client can choose their names, so the role counts too.
-- Without a WAL receiver, only the names of its files have the current timeline of a standby. Not every user may list them.
DO $$ BEGIN
    IF pg_is_in_recovery() AND NOT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming') THEN
        PERFORM set_config('kubectl_stateful.wal_file', max(name COLLATE "C"), false) FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$';
    END IF;
EXCEPTION WHEN insufficient_privilege THEN NULL;
END $$;
-- The files that decide the role of a standby after a restart.
DO $$ BEGIN
    IF pg_is_in_recovery() THEN
        PERFORM set_config('kubectl_stateful.standby_signal', ((pg_stat_file('standby.signal', true)).size IS NOT NULL)::text, false);
        PERFORM set_config('kubectl_stateful.recovery_target', (count(*) > 0)::text, false) FROM (
            SELECT DISTINCT ON (lower(name)) setting FROM pg_file_settings WHERE name ~* '^recovery_target(_lsn|_name|_time|_xid)?$'
            ORDER BY lower(name), seqno DESC) AS last WHERE setting <> '';
    END IF;
EXCEPTION WHEN insufficient_privilege THEN NULL;
END $$;
-- Where each earlier timeline of a primary has ended: "1 0/3000060,". The reasons in that file are free text.
DO $$ BEGIN
    IF NOT pg_is_in_recovery() THEN
        PERFORM set_config('kubectl_stateful.history', string_agg(line[1] || ' ' || line[2], ','), false) FROM regexp_matches(
            pg_read_file('pg_wal/' || left(pg_walfile_name(pg_current_wal_lsn()), 8) || '.history', 0, 1048576, true),
            '^([0-9]+)[[:space:]]+([0-9A-F]+/[0-9A-F]+)', 'gn') AS line;
    END IF;
EXCEPTION WHEN insufficient_privilege THEN NULL;
END $$;
-- If pg_hba.conf of a lone primary lets no standby in from another pod: the method that it demands of other clients.
DO $$ BEGIN
    IF NOT pg_is_in_recovery() AND NOT EXISTS (SELECT FROM pg_stat_replication) THEN
        PERFORM set_config('kubectl_stateful.standby_method', coalesce(
            max(auth_method) FILTER (WHERE auth_method IN ('md5', 'scram-sha-256')),
            max(auth_method) FILTER (WHERE auth_method = 'trust'), 'scram-sha-256'), false)
        FROM pg_hba_file_rules WHERE type <> 'local' AND address NOT IN ('127.0.0.1', '::1', 'localhost') AND auth_method <> 'reject'
        HAVING bool_or('replication' = ANY (database)) IS NOT TRUE;
    END IF;
EXCEPTION WHEN insufficient_privilege THEN NULL;
END $$;
-- The segments that wait for the archiver, by timeline. The command may contain a password. Some charts set one that does nothing.
DO $$ BEGIN
    PERFORM set_config('kubectl_stateful.archive', jsonb_build_object(
        'has_command', command NOT IN ('', '(disabled)'),
        'discards', command ~ '^ *((/usr)?(/bin/)?true|:|cd [.]|exit 0) *$',
        'waiting', (SELECT coalesce(jsonb_object_agg(timeline, number), '{}') FROM (
            SELECT ('x' || left(name, 8))::bit(32)::bigint AS timeline, count(*) AS number FROM pg_ls_archive_statusdir()
            WHERE name ~ '^[0-9A-F]{24}[.]ready$' GROUP BY 1) AS by_timeline))::text, false)
    FROM concat(current_setting('archive_command'), current_setting('archive_library', true)) AS command;
EXCEPTION WHEN insufficient_privilege OR undefined_file OR undefined_function THEN NULL;
END $$;
SELECT jsonb_build_object(
    'version', current_setting('server_version'),
    'user', current_user,
    'started', extract(epoch FROM pg_postmaster_start_time())::bigint,
    'sees_all', pg_has_role('pg_read_all_stats', 'USAGE'),
    'is_superuser', current_setting('is_superuser')::boolean,
    'in_recovery', me.in_recovery,
    'system_identifier', (SELECT system_identifier::text FROM pg_control_system()),
    'checkpoint_timeline', (SELECT timeline_id FROM pg_control_checkpoint()),
    'recovery_timeline', (SELECT min_recovery_end_timeline FROM pg_control_recovery()),
    'wal_file', CASE WHEN NOT me.in_recovery THEN pg_walfile_name(pg_current_wal_lsn())
        ELSE current_setting('kubectl_stateful.wal_file', true) END,
    'history', current_setting('kubectl_stateful.history', true),
    'older_directory', current_setting('kubectl_stateful.older_directory', true),
    'linked', current_setting('kubectl_stateful.linked', true),
    'current_lsn', CASE WHEN NOT me.in_recovery THEN pg_current_wal_lsn() END,
    'flush_lsn', CASE WHEN NOT me.in_recovery THEN pg_current_wal_flush_lsn() END,
    'receive_lsn', CASE WHEN me.in_recovery THEN pg_last_wal_receive_lsn() END,
    'replay_lsn', CASE WHEN me.in_recovery THEN pg_last_wal_replay_lsn() END,
    'replay_paused', CASE WHEN me.in_recovery THEN pg_is_wal_replay_paused() END,
    'replay_idle', (SELECT wait_event IN ('RecoveryRetrieveRetryInterval', 'RecoveryWalAll', 'RecoveryWalStream')
        FROM pg_stat_activity WHERE backend_type = 'startup'),
    'replay_blockers', (SELECT jsonb_agg(pid ORDER BY xact_start) FROM pg_stat_activity
        WHERE backend_type = 'client backend' AND xact_start IS NOT NULL
        AND NOT (usename = current_user AND application_name LIKE 'kubectl-stateful%') AND EXISTS (
            SELECT FROM pg_stat_activity
            WHERE backend_type = 'startup' AND (wait_event_type IN ('Lock', 'BufferPin') OR wait_event LIKE 'RecoveryConflict%'))),
    'primary_host', (SELECT substring(' ' || setting FROM '.* host *= *''?([[:alnum:]._:-]+)')
        FROM pg_settings WHERE name = 'primary_conninfo'),
    'has_restore_command', (SELECT setting <> '' FROM pg_settings WHERE name = 'restore_command'),
    'has_standby_signal', nullif(current_setting('kubectl_stateful.standby_signal', true), '')::boolean,
    'has_recovery_target', nullif(current_setting('kubectl_stateful.recovery_target', true), '')::boolean,
    'replay_age_ms', CASE WHEN me.in_recovery THEN
        (extract(epoch FROM clock_timestamp() - pg_last_xact_replay_timestamp()) * 1000)::bigint END,
    'wal_receiver', (SELECT to_jsonb(receiver) - 'conninfo' || jsonb_build_object('depends_on_host_name',
        conninfo ~ 'sslmode=verify-full' OR conninfo !~ '(^| )password *=') FROM pg_stat_wal_receiver AS receiver),
    'standbys', (SELECT coalesce(jsonb_agg(to_jsonb(standby) ORDER BY pid), '[]') FROM pg_stat_replication AS standby
        WHERE application_name <> 'kubectl-stateful' OR state <> 'startup'),
    'missing_standby_method', nullif(current_setting('kubectl_stateful.standby_method', true), ''),
    'slots', (SELECT coalesce(jsonb_agg(to_jsonb(slot) || jsonb_build_object('retained_bytes', pg_wal_lsn_diff(
        CASE WHEN me.in_recovery THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
        ELSE pg_current_wal_lsn() END, slot.restart_lsn)) ORDER BY slot_name), '[]') FROM pg_replication_slots AS slot),
    'sessions', (SELECT coalesce(jsonb_object_agg(state, number), '{}') FROM (
        SELECT coalesce(state, 'unknown') AS state, count(*) AS number FROM pg_stat_activity
        WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()
        AND (usename = current_user AND application_name LIKE 'kubectl-stateful%'
            AND coalesce(host(client_addr), '127.0.0.1') = '127.0.0.1') IS NOT TRUE
        AND (application_name LIKE 'Patroni %' AND usesysid IN (SELECT oid FROM pg_roles WHERE rolsuper)) IS NOT TRUE
        GROUP BY 1) AS by_state),
    'connections', (SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend'
        AND (usename = current_user AND application_name LIKE 'kubectl-stateful%') IS NOT TRUE),
    'connection_limit', current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
        - coalesce(current_setting('reserved_connections', true)::int, 0),
    'settings', (SELECT coalesce(jsonb_object_agg(name, setting), '{}') FROM pg_settings WHERE name IN (
        'archive_mode', 'cluster_name', 'data_directory', 'default_transaction_read_only', 'max_connections',
        'max_locks_per_transaction', 'max_prepared_transactions', 'max_replication_slots', 'max_wal_senders',
        'max_standby_streaming_delay', 'max_worker_processes', 'port', 'primary_slot_name', 'recovery_min_apply_delay', 'server_version_num',
        'synchronized_standby_slots', 'synchronous_commit', 'synchronous_standby_names', 'wal_level', 'wal_segment_size')),
    'tablespaces', (SELECT jsonb_agg(location ORDER BY location) FROM pg_tablespace, pg_tablespace_location(oid) AS location
        WHERE location LIKE '/%' AND NOT me.in_recovery),
    'volume_settings', (SELECT jsonb_agg(name) FROM pg_settings WHERE name ~ '^(primary_|synchronous_standby|max_connections)'
        AND starts_with(sourcefile, (SELECT setting FROM pg_settings WHERE name = 'data_directory'))),
    'checkpoint', (SELECT jsonb_build_object('lsn', checkpoint_lsn, 'redo', redo_lsn) FROM pg_control_checkpoint()),
    'oldest_transaction_ms', (SELECT (extract(epoch FROM clock_timestamp() - min(xact_start)) * 1000)::bigint
        FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()),
    'prepared', (SELECT jsonb_build_object('count', count(*), 'oldest_ms',
        (extract(epoch FROM clock_timestamp() - min(prepared)) * 1000)::bigint) FROM pg_prepared_xacts),
    'archive', nullif(current_setting('kubectl_stateful.archive', true), '')::jsonb,
    'has_archive_gap', current_setting('kubectl_stateful.archive_gap', true) <> '',
    'archiver', (SELECT to_jsonb(archiver) || jsonb_build_object(
        'fails', archiver.last_failed_time > coalesce(archiver.last_archived_time, '-infinity'))
        FROM pg_stat_archiver AS archiver)
) FROM (SELECT pg_is_in_recovery() AS in_recovery) AS me
