# Completes `demote-on-request.sh` after the promotion.
suspend_events_of_replica TRUE
# The receiver of MariaDB has stopped if the candidate was still catching up. An applier would inherit the read-only default.
sql "$start_replica IO_THREAD;"
file=$(credentials_file)
rm -f "$file"
ok
