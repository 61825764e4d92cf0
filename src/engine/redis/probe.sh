# Prints the status of the server over one connection, each answer after `== NAME`, and `== end` last. Changes nothing.
answer=$(printf '%s\n' 'ECHO "== server"' 'INFO server' 'ECHO "== replication"' 'INFO replication' \
  'ECHO "== persistence"' 'INFO persistence' 'ECHO "== save"' 'CONFIG GET save' 'ECHO "== appendonly"' \
  'CONFIG GET appendonly' 'ECHO "== min-replicas"' 'CONFIG GET min-replicas-to-write' 'ECHO "== keys"' DBSIZE \
  'ECHO "== memory"' 'INFO memory' 'ECHO "== announced"' 'CONFIG GET replica-announce-ip' 'ECHO "== cluster"' 'CLUSTER INFO' 'ECHO "== nodes"' 'CLUSTER NODES' | cli) || exit
print_reply "$answer"
# Counts clients without sentinels, replicas and this probe.
clients=$(printf '%s\n' 'CLIENT SETNAME kubectl-stateful' 'CLIENT LIST' | cli) || exit
echo '== clients'
case $clients in
  *id=*) printf '%s\n' "$clients" | grep '^id=' |
    grep -vc -e ' name=kubectl-stateful ' -e ' name=sentinel-' -e ' flags=[^ ]*[SM]' ;;
  *) printf '%s\n' "$clients" ;;
esac
echo '== sentinels'
printf '%s\n' "$clients" | grep -c ' name=sentinel-.*-cmd '
# Counts the lines of the configuration file that may make the server start as a replica.
file=${answer#*config_file:}
file=${file%%[![:print:]]*}
case $answer in *role:slave*)
  if [ -r "$file" ]; then echo '== replicaof' && grep -ciE '^[[:space:]]*(replicaof|slaveof|include)[[:space:]]' "$file"; fi ;;
esac
echo '== end'
