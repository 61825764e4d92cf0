# Runs in a helper pod after `rejoin.sh`. pg_rewind copies the marks of the files that wait on the
# primary. If it has nothing to rewind, it keeps the old slots, which would retain WAL for ever.
for ready_file in "$archive_status"/*.ready; do
  if [ -e "$ready_file" ]; then mv "$ready_file" "${ready_file%.ready}.done"; fi
done
rm -rf "$dir"/pg_replslot/*
