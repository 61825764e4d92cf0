# Returns the primary_conninfo for a standby of this new primary, based on this server's previous primary_conninfo.
# $1 host, $2 port, $3 application_name. The checkpoint is for pg_rewind, which reads the source server's latest checkpoint.
sql -c CHECKPOINT
current=$(sql -c 'SHOW primary_conninfo')
conninfo=$(rewrite_conninfo "$current" "host='$1' hostaddr='' port='$2' application_name='$3'")
if [ -z "$conninfo" ]; then failed "primary_conninfo is empty, a URI, or too long to be changed"; fi
encoded=$(to_hex "$conninfo")
ok "$encoded"
