# Prints the status of the server over one connection, each answer after `== NAME`, and `== end`
# last. Changes nothing.
scope=${1-}

answer=$(printf '%s\n' 'ECHO "== server"' 'INFO server' 'ECHO "== replication"' 'INFO replication' \
  'ECHO "== persistence"' 'INFO persistence' 'ECHO "== save"' 'CONFIG GET save' 'ECHO "== appendonly"' \
  'CONFIG GET appendonly' 'ECHO "== min-replicas"' 'CONFIG GET min-replicas-to-write' 'ECHO "== keys"' DBSIZE \
  'ECHO "== memory"' 'INFO memory' 'ECHO "== announced"' 'CONFIG GET replica-announce-ip' \
  'ECHO "== dir"' 'CONFIG GET dir' 'ECHO "== dbfilename"' 'CONFIG GET dbfilename' 'ECHO "== cluster"' 'CLUSTER INFO' 'ECHO "== nodes"' 'CLUSTER NODES' | cli) || exit
print_reply "$answer"
# Since 7.0 the statistics tell CONFIG SET from CONFIG GET.
case $(cli INFO commandstats) in
  *'cmdstat_config|set:'*) printf '== reconfigured\nyes\n' ;;
  *'cmdstat_config|get:'*) printf '== reconfigured\nno\n' ;;
esac
# Counts clients without sentinels, replicas and this probe.
clients=$(printf '%s\n' 'CLIENT SETNAME kubectl-stateful' 'CLIENT LIST' | cli) || exit
# Hardened images have a shell, but no grep.
count_clients() {
  others=0 sentinels=0
  while read -r client; do
    flags=${client#* flags=}
    case "$client flag:${flags%% *}" in
      *' name=sentinel-'*'-cmd '*) sentinels=$((sentinels + 1)) ;;
      *' name=kubectl-stateful '* | *' name=sentinel-'* | *' flag:'*[SM]*) ;;
      id=*) others=$((others + 1)) ;;
    esac
  done
  printf '== clients\n%s\n== sentinels\n%s\n' "$others" "$sentinels"
}
case $clients in
  *id=*) printf '%s\n' "$clients" | count_clients ;;
  *) printf '== clients\n%s\n== sentinels\n%s\n' "$clients" "$clients" ;;
esac
# Counts the lines of the configuration file that may make the server start as a replica.
file=${answer#*config_file:}
file=${file%%[![:print:]]*}
case $answer in *role:slave*)
  if [ -r "$file" ]; then
    lines=0
    while read -r name _ || [ -n "$name" ]; do
      case $name in [Rr][Ee][Pp][Ll][Ii][Cc][Aa][Oo][Ff] | [Ss][Ll][Aa][Vv][Ee][Oo][Ff] | include) lines=$((lines + 1)) ;; esac
    done <"$file"
    printf '== replicaof\n%s\n' "$lines"
  fi ;;
esac
if [ "$scope" = with-sentinels ]; then
  for address in $(outside_sentinels "$clients"); do
    (use_sentinel "$address" && print_sentinel "@$address") || printf '== masters@%s\nit does not respond\n' "$address"
  done
fi
echo '== end'
