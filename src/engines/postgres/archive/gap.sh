# Functions that record the timelines whose last WAL may be missing in the archive. The record is a
# setting of the login's database, so it replicates, and outlasts later promotions and rebuilds.
# Adds the timeline $2 and removes the timeline $3; each may be empty. The function $1 runs
# statements on the primary.
update_gaps() {
  "$1" -v "added=$2" -v "removed=$3" <<'END'
SET synchronous_commit = local;
SET default_transaction_read_only = off;
SELECT format('ALTER DATABASE %I ', current_database()) || coalesce(
  'SET kubectl_stateful.archive_gap = ' || quote_literal(string_agg(DISTINCT timeline, ',')), 'RESET kubectl_stateful.archive_gap')
FROM unnest(string_to_array(current_setting('kubectl_stateful.archive_gap', true), ',') || :'added'::text) AS timeline
WHERE timeline NOT IN ('', :'removed') \gexec
END
}
warn_of_gap() { ok "warning: the WAL archive may have a gap: TAKE A NEW BASE BACKUP"; }
