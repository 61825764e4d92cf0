# Restarts replication on a candidate whose data was not handed over. $persistence is "persist" if
# it has had super_read_only.
persistence=$1

kill_earlier_scripts
source=$(replica_status '' _Host)
if [ -z "$source" ]; then failed "its data is that of a primary already"; fi
if [ "$persistence" = persist ]; then sql "$set_read_only;"; fi
sql "$start_replica;"
ok
