# Returns the replication credentials and connection options of this replica.
read_fields
if [ -z "$fields" ]; then failed "no replication credentials found"; fi
ok "$fields"
