# Reverts `write-spare.sh`, `count-keys.sh`, `save-candidate.sh` and `save-at-shutdown.sh`.
# A server that has started since keeps its settings.
find_data_files
rm -f "$state".spare-*
if [ "$(setting save)" = '2000000000 2000000000' ]; then set_setting save ''; fi
restore_snapshot_at_shutdown
stop_spare_aof
end_without_spares
