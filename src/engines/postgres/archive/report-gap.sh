# Warns if a gap is still recorded.
gaps=$(sql -c "SELECT current_setting('kubectl_stateful.archive_gap', true)")
if [ -z "$gaps" ]; then ok; fi
warn_of_gap
