# Runs in a helper pod before `rejoin.sh`, which deletes the WAL of the failed primary. No failure
# here stops the rejoin: the gap that the failover has recorded then remains.
# Uses $dir, $primary_server and $primary_identity of `connect-helper.sh`, and $converted of `base-backup.sh`.
archive_before_rejoin() (
  # An earlier attempt has begun to replace the files, so their marks prove nothing.
  if is_backup_taken || [ -e "$converted" ]; then return; fi
  own_system=$(as_owner pg_controldata -D "$dir" | values_of 'Database system identifier:' | tr -d ' ')
  case $primary_identity in *"${own_system:-unknown}|"*) ;; *) return ;; esac
  history=$(on_primary -c "SELECT pg_read_file('pg_wal/' || left(pg_walfile_name(pg_current_wal_lsn()), 8) || '.history')
    WHERE current_setting('archive_mode') <> 'off'")
  if [ -z "$history" ]; then return; fi
  segment_bytes=$(on_primary -c "SELECT setting FROM pg_settings WHERE name = 'wal_segment_size'") || return

  # The server may have crashed after it had completed a segment, and before it marked it. Segments
  # of earlier timelines are those of other primaries.
  open_wal "$dir" ''
  for segment in "$dir/pg_wal/$(printf %08X "$wal_timeline")"????????????????; do
    if [ ! -e "$archive_status/${segment##*/}.done" ] && is_needed "${segment##*/}"; then
      as_owner touch "$archive_status/${segment##*/}.ready" || return
    fi
  done

  archive_waiting_files true
  # A promoted server also marks old segments of its base backup, which the archive may refuse as
  # duplicates.
  if [ "$gap_timeline" = "$wal_timeline" ]; then
    update_gaps on_primary "$gap_timeline" ''
  elif [ ! -e "$dir/standby.signal" ] && [ ! -e "$dir/backup_label" ]; then
    # Only the unchanged data of a primary shows which files of its timeline were archived.
    update_gaps on_primary '' "$wal_timeline"
  fi
)
archive_before_rejoin || true
