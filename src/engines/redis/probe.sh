# Prints the status of the server, each answer after `== NAME`, and `== end`
# last. Changes nothing.
scope=${1-}

case $pong in *'max number of clients'*) login_rejected 'ERR max number of clients reached' ;; esac
answer=$(query_server) || exit
print_reply "$answer" >/dev/null
inspect_server "$answer"
print_commands() {
  printf 'ECHO "== %s"\n%s\n' server 'INFO server' replication 'INFO replication' persistence 'INFO persistence' \
    keys DBSIZE keyspace 'INFO keyspace' memory 'INFO memory' connections 'INFO clients' cluster 'CLUSTER INFO' nodes 'CLUSTER NODES'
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
if [ -r "$directory/kubectl-stateful.keys" ] && read -r recorded <"$directory/kubectl-stateful.keys"; then
  printf '== recorded-keys\n%s\n' "$recorded"
fi
if has_started_empty "$answer"; then printf '== started-empty\nyes\n'; fi
# No file records when a directory was first used. Since 7.0, a server reports whether its snapshot,
# or the base of its append-only file, was empty.
case $answer in *rdb_last_load_keys_loaded:0*)
  clock=${server_info#*server_time_usec:} uptime=${server_info#*uptime_in_seconds:}
  clock=${clock%%[!0-9]*} uptime=${uptime%%[!0-9]*}
  first_start=$((${clock:-0} / 1000000 - ${uptime:-0}))
  if [ "$appendonly" = yes ]; then first_start=appendonlydir/appendonly.aof.1.base.rdb; fi
  find_older_directory "$directory" "$first_start" dump.rdb appendonlydir appendonly.aof
  if [ -n "$older_directory" ]; then printf '== older-directory\n%s\n' "$older_directory"; fi ;;
esac
if [ -e "$state.paused" ]; then printf '== paused\nyes\n'; fi
if [ -e "$state.outdated" ]; then printf '== outdated\nyes\n'; fi
if [ -r "$state.saved" ] && read -r last_snapshot <"$state.saved"; then printf '== last-snapshot\n%s\n' "$last_snapshot"; fi
if [ -z "$config" ]; then
  printf '== without-config\nyes\n'
  if value=$(configured save); then print_setting save "$value"; fi
  if value=$(configured replica-announce-ip slave-announce-ip); then print_setting announced "$value"; fi
  print_setting dbfilename "$(configured dbfilename || echo dump.rdb)"
  # A server counts its good replicas only if writes need some.
  case $answer in
    *min_slaves_good_slaves:*) if value=$(configured min-replicas-to-write min-slaves-to-write); then print_setting min-replicas "$value"; fi ;;
    *) print_setting min-replicas 0 ;;
  esac
fi
if has_repeated_modules; then
  printf '== bundled-modules\nrepeated\n'
elif has_modules_from_entrypoint; then
  printf '== bundled-modules\narguments\n'
fi
echo '== next-start'
next_start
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
# Counts clients without replicas, this probe, and the two connections of each sentinel.
count_client() {
  case $1 in id=*) ;; *) return 0 ;; esac
  case $1 in *' flags=N '*) ;; *)
    flags=${1#* flags=}
    case ${flags%% *} in *[SM]*) return 0 ;; esac ;;
  esac
  connections=$((connections + 1))
  case $1 in
    *' name=sentinel-'*'-cmd '*) may_change_role "$1" || return 0 ;;
    *) is_default_sentinel "$1" || return 0 ;;
  esac
  sentinels=$((sentinels + 1))
}
case $clients in
  *id=*)
    connections=0 sentinels=0 ordinary_users=''
    each_line count_client "$clients"
    others=$((connections - 1 - 2 * sentinels))
    printf '== clients\n%s\n== sentinels\n%s\n' "$((others > 0 ? others : 0))" "$sentinels" ;;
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
  fi
  # Not among the other commands: `print_reply` would take the name of a counter for an error.
  errors=$(printf 'INFO commandstats\nINFO errorstats\n' | cli)
  case $errors in *cmdstat_replicaof:calls=[1-9]* | *cmdstat_slaveof:calls=[1-9]*) printf '== attached\nyes\n' ;; esac
  case $errors in *errorstat_READONLY:count=*)
    errors=${errors#*errorstat_READONLY:count=}
    printf '== refused-writes\n%s\n' "${errors%%[!0-9]*}" ;;
  esac ;;
esac
case $clients in *' name=sentinel-'*) ;; *) scope= ;; esac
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
