# Logs in for `read.sh`, and sets $version and $datadir.
log_in "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('version', 'datadir', 'wsrep_on')" || failed "$reply"
tab=$(printf '\t')
version=$(printf '%s\n' "$reply" | values_of "version$tab")
datadir=$(printf '%s\n' "$reply" | values_of "datadir$tab")
case $version in *MariaDB*) limits='max_statement_time = 15' ;; *) limits='max_execution_time = 15000' ;; esac
# Without these settings, a Galera member without quorum refuses the queries.
case $reply in *"wsrep_on${tab}ON"*) limits="$limits, wsrep_sync_wait = 0, wsrep_dirty_reads = ON" ;; esac
