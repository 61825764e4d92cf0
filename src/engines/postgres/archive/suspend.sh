# Keeps this standby from archiving after its promotion, until it restarts in the pod of the primary.
# Until then the new timeline may be discarded, and a restore would follow it from the archive.
# Only the running server forgets the settings, so the volume keeps nothing that must be reverted.
archivers=$(sql -c "SELECT name FROM pg_settings WHERE name IN ('archive_command', 'archive_library')
  AND setting <> '' AND current_setting('archive_mode') <> 'off'")
for archiver in $archivers; do
  save_setting "$archiver"
  set_settings "$archiver" ''
done
if [ -n "$archivers" ]; then reload; fi
restore_archivers
