# Waits until the archiver has caught up. A busy server may never be without a waiting file, so one
# that was completed during this wait is accepted at its end.
started=$(sql -c 'SELECT extract(epoch FROM now())')
for _ in 1 2 3 4 5 6 7 8 9 10; do
  waiting=$(sql -F ' ' -c "SELECT count(*), bool_and(modification > to_timestamp($started))
    FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'")
  if [ "${waiting% *}" = 0 ]; then ok; fi
  sleep 1
done
if [ "$waiting" = '1 t' ]; then ok; fi
again "WAL files that wait for the archiver: ${waiting% *}"
