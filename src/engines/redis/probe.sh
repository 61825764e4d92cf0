# Prints the status of the server, each answer after `== NAME`, and `== end`
# last. Changes nothing.
scope=${1-}

case $pong in *'max number of clients'*) failed 'ERR max number of clients reached' ;; esac
answer=$(query_server) || exit
print_reply "$answer" >/dev/null
inspect_server "$answer"
print_commands() {
  printf 'ECHO "== %s"\n%s\n' server 'INFO server' replication 'INFO replication' persistence 'INFO persistence' \
    keys DBSIZE memory 'INFO memory' connections 'INFO clients' cluster 'CLUSTER INFO' nodes 'CLUSTER NODES'
  [ -n "$config" ] || return 0
  printf 'ECHO "== %s"\n%s\n' save "$config GET save" min-replicas "$config GET min-replicas-to-write" \
    announced "$config GET replica-announce-ip" dbfilename "$config GET dbfilename"
}
answer=$(print_commands | cli) || exit
print_reply "$answer"
if [ -n "$password" ]; then printf '== login\nyes\n'; fi
case $answer in *aof_enabled:1*) appendonly=yes ;; *) appendonly=no ;; esac
print_setting() { printf '== %s\n%s\n%s\n' "$1" "$1" "$2"; }
print_setting appendonly "$appendonly"
print_setting dir "$directory"
if [ -z "$config" ]; then
  printf '== without-config\nyes\n'
  if [ -e "$state.paused" ]; then printf '== paused\nyes\n'; fi
  if value=$(configured save); then print_setting save "$value"; fi
  if value=$(configured replica-announce-ip slave-announce-ip); then print_setting announced "$value"; fi
  print_setting dbfilename "$(configured dbfilename || echo dump.rdb)"
  # A server counts its good replicas only if writes need some.
  case $answer in
    *min_slaves_good_slaves:*) if value=$(configured min-replicas-to-write min-slaves-to-write); then print_setting min-replicas "$value"; fi ;;
    *) print_setting min-replicas 0 ;;
  esac
fi
printf '== next-start\n%s\n' "$(next_start)"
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
case $answer in *role:slave*)
  if [ -r "$own_file" ]; then
    lines=0
    while read -r name _ || [ -n "$name" ]; do
      case $name in [Rr][Ee][Pp][Ll][Ii][Cc][Aa][Oo][Ff] | [Ss][Ll][Aa][Vv][Ee][Oo][Ff] | include) lines=$((lines + 1)) ;; esac
    done <"$own_file"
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
