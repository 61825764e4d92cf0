# SQL statements of this product. They are read from standard input, so that no secret appears on a command line.
look() { ask --skip-column-names -e 'SELECT VERSION()' 2>&1; }
version=$(look) || case $version in
  # No server listens on the socket. Some servers have none.
  *'ERROR 2002 '*)
    at=127.0.0.1
    version=$(look) || refused $? "$version" ;;
  *) refused 1 "$version" ;;
esac
# The version is on the last line, after warnings.
case $(printf '%s\n' "$version" | tail -n 1) in
*MariaDB*)
  family=mariadb keep='SET GLOBAL' start='START SLAVE' stop='STOP SLAVE' forget='RESET SLAVE ALL'
  change='CHANGE MASTER TO MASTER_HOST' port='MASTER_PORT' gtid='MASTER_USE_GTID = slave_pos'
  lock='SET GLOBAL read_only = ON' unlock='SET GLOBAL read_only = OFF'
  executed='SELECT @@GLOBAL.gtid_current_pos' wait='SELECT MASTER_GTID_WAIT' ;;
*)
  # A persisted variable survives a restart.
  family=mysql keep='SET PERSIST' start='START REPLICA' stop='STOP REPLICA' forget='RESET REPLICA ALL'
  change='CHANGE REPLICATION SOURCE TO SOURCE_HOST' port='SOURCE_PORT' gtid='SOURCE_AUTO_POSITION = 1'
  lock='SET PERSIST super_read_only = ON'
  unlock='SET PERSIST super_read_only = OFF; SET PERSIST read_only = OFF'
  executed='SELECT @@GLOBAL.gtid_executed' wait='SELECT WAIT_FOR_EXECUTED_GTID_SET' ;;
esac
# Runs the statements $1. If the connection is lost (errors 2000 to 2999), it is unknown what they changed; other errors are those of
# the server. `echo` would replace backslashes in passwords.
run() {
  { complaint=$(printf '%s\n' "$1" | ask --skip-column-names --raw 2>&1 >&4 4>&-) && return; } 4>&1
  printf '%s\n' "$complaint" >&2
  case $complaint in *'ERROR 2'[0-9][0-9][0-9]' '*) unknown ;; *) failed ;; esac
}
# Sets variables that exist on this server; names and values alternate.
switch() {
  while [ "$#" -gt 1 ]; do
    there=$(run "SHOW GLOBAL VARIABLES LIKE '$1';")
    if [ -n "$there" ]; then run "$keep $1 = $2;"; fi
    shift 2
  done
}
# Removes the read-only option that `read-only-options.sh` wrote.
release() {
  if [ "$family" = mysql ]; then return; fi
  options=$(run 'SELECT @@datadir;')/.my.cnf
  if [ -e "$options" ]; then sed -i '/^# kubectl stateful: failed primary/,/^# kubectl stateful: end/d' "$options"; fi
}
# Returns the file where `keep.sh` saves the replication credentials.
kept() {
  place=$(run 'SELECT @@datadir;')
  printf '%s/.kubectl-stateful-source' "$place"
}
