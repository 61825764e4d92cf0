# Warns unless a new primary archives the history file of its timeline: its pod may have the command,
# but lack a volume or a credential. The archiver tries a file three times, and may sleep for a minute.
# A history file has priority, so it also passes a refused segment that blocks all later ones.
archiver_state=$(connect -c "SELECT CASE
    WHEN current_setting('archive_mode') = 'off' THEN 'stopped'
    WHEN (pg_stat_file('pg_wal/archive_status/' || last_failed_wal || '.ready', true)).size IS NOT NULL
      AND mark.modification IS NULL AND failed_count >= 3 THEN 'stopped'
    WHEN mark.modification IS NULL THEN 'archived'
    WHEN failed_count >= 3 AND last_failed_time > greatest(last_archived_time, mark.modification) THEN 'stopped'
    WHEN mark.modification < now() - interval '90 s' THEN 'stopped'
    ELSE 'waiting' END
  FROM pg_stat_archiver LEFT JOIN pg_ls_archive_statusdir() AS mark
    ON mark.name = left(pg_walfile_name(pg_current_wal_lsn()), 8) || '.history.ready'") ||
  ok "warning: it is unknown whether WAL is archived: see pg_stat_archiver"
if [ "$archiver_state" = archived ]; then ok; fi
if [ "$archiver_state" = waiting ]; then again "the history file waits for the archiver"; fi
ok "warning: NO WAL IS ARCHIVED: check the archive settings, volumes and credentials of this pod"
