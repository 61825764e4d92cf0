# Prints the status of the server over one connection, each answer after `== NAME`, and `== end`
# last. Changes nothing.
scope=${1-}

answer=$(printf '%s\n' 'ECHO "== server"' 'INFO server' 'ECHO "== replication"' 'INFO replication' \
  'ECHO "== persistence"' 'INFO persistence' 'ECHO "== save"' 'CONFIG GET save' 'ECHO "== appendonly"' \
  'CONFIG GET appendonly' 'ECHO "== min-replicas"' 'CONFIG GET min-replicas-to-write' 'ECHO "== keys"' DBSIZE \
  'ECHO "== memory"' 'INFO memory' 'ECHO "== announced"' 'CONFIG GET replica-announce-ip' \
  'ECHO "== dir"' 'CONFIG GET dir' 'ECHO "== dbfilename"' 'CONFIG GET dbfilename' 'ECHO "== cluster"' 'CLUSTER INFO' 'ECHO "== nodes"' 'CLUSTER NODES' | cli) || exit
print_reply "$answer"
if [ -n "$password" ]; then printf '== login\nyes\n'; fi
# Since 7.0 the statistics tell CONFIG SET from CONFIG GET.
case $(cli INFO commandstats) in
  *'cmdstat_config|set:'*) printf '== reconfigured\nyes\n' ;;
  *'cmdstat_config|get:'*) printf '== reconfigured\nno\n' ;;
esac
clients=$(cli CLIENT LIST) || exit
# Whether the user of the line $1 of CLIENT LIST is not the default one, and may change the role of
# this server. Before Redis 7.0 its permissions are unknown, which counts as yes.
may_change_role() {
  case "$1 " in *' user=default '*) return 1 ;; *' user='*) ;; *) return 1 ;; esac
  user=${1#* user=} && user=${user%% *}
  case $ordinary_users in *" $user "*) return 1 ;; esac
  for command in slaveof replicaof; do
    case $(cli ACL DRYRUN "$user" "$command" no one </dev/null) in *"no permissions to run the '$command'"*) ;; *) return 0 ;; esac
  done
  ordinary_users="$ordinary_users $user "
  return 1
}
# Counts clients without replicas, this probe, and the two connections of each sentinel. Hardened
# images have a shell, but no grep.
count_clients() {
  connections=0 sentinels=0 ordinary_users=''
  while read -r client_line; do
    flags=${client_line#* flags=}
    case ${flags%% *} in *[SM]*) continue ;; esac
    case $client_line in id=*) connections=$((connections + 1)) ;; esac
    case $client_line in
      *' name=sentinel-'*'-cmd '*) may_change_role "$client_line" || continue ;;
      *) is_default_sentinel "$client_line" || continue ;;
    esac
    sentinels=$((sentinels + 1))
  done
  others=$((connections - 1 - 2 * sentinels))
  printf '== clients\n%s\n== sentinels\n%s\n' "$((others > 0 ? others : 0))" "$sentinels"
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
    (
      if use_sentinel "$address"; then
        print_sentinel "@$address"
      else
        case $? in 2) printf '== withheld@%s\n' "$address" ;; esac
        printf '== masters@%s\n%s\n' "$address" "$refusal"
      fi
    ) || printf '== masters@%s\nit does not respond\n' "$address"
  done
fi
echo '== end'
