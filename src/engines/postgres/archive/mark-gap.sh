# Records on a new primary that the end of $timeline may be missing in the archive. $mode is "quiet"
# if a rejoin in the same run may close the gap. A statement that fails must not stop a failover.
# probe.sql has the same list of commands that discard WAL.
timeline=$1 mode=$2

archive=$(connect -c "SELECT CASE
    WHEN current_setting('archive_mode') = 'off' OR command ~ '^ *((/usr)?(/bin/)?true|:|cd [.]|exit 0) *\$' THEN 'none'
    WHEN command = '' THEN 'no-command' END
  FROM concat(current_setting('archive_command'), current_setting('archive_library', true)) AS command") || warn_of_gap
if [ "$archive" = none ]; then ok; fi
update_gaps connect "$timeline" '' || warn_of_gap
queue_timeline_or_warn
if [ "$archive" = no-command ]; then ok "warning: no WAL is archived: set archive_command, then TAKE A NEW BASE BACKUP"; fi
if [ "$mode" = quiet ]; then ok; fi
warn_of_gap
