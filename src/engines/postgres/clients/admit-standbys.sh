# Adds a rule to pg_hba.conf with which a standby at any address can log in by $method.
method=$1

rules=$(sql -c 'SHOW hba_file') || exit
# The last line may lack its end.
printf '\nhost replication all all %s\n' "$method" >>"$rules" || failed "cannot write $rules"
sql -o /dev/null -c 'SELECT pg_catalog.pg_reload_conf()'
echo "$rules admits standbys"
