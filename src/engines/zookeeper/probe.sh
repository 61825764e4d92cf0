# Prints the response of the local server to `srvr`, then its configuration as `key=value`, and `end`.
# With arguments it changes the ensemble instead: they are a command for ZooKeeper's own client, such as `reconfig -remove 3`.
# The server process is found by its main class as a separate argument: the process of this script contains that name, too.
newline='
'
for process in /proc/[0-9]*; do
  cmdline=$(tr '\0' '\n' 2>/dev/null <"$process/cmdline") || true
  case "$cmdline" in *"${newline}org.apache.zookeeper.server.quorum.QuorumPeerMain$newline"*) break ;; esac
  cmdline=
done
if [ -z "$cmdline" ]; then failed "no ZooKeeper server process in this container"; fi
# Paths are relative to the working directory of the server.
resolve_path() { case "$1" in /*) printf %s "$1" ;; *) printf %s "$process/cwd/$1" ;; esac; }
static=$(resolve_path "$(printf '%s\n' "$cmdline" | tail -n 1)")
value() { tr -d ' \t\r' <"$static" | values_of "$1=" | tail -n 1; }
dynamic=$(value dynamicConfigFile)
if [ -n "$dynamic" ]; then dynamic=$(resolve_path "$dynamic"); fi
id=$(cat "$(resolve_path "$(value dataDir)")/myid" 2>/dev/null || true)
settings=$(for file in "$static" ${dynamic:+"$dynamic"}; do tr -d ' \t\r' <"$file" && echo; done)
members=$(for key in server group weight; do printf '%s\n' "$settings" | lines_like "$key.[0-9]*=*"; done)
# The client port has its own key or follows the server's address. A removed server uses the port of the others.
port=$(value clientPort)
port=${port:-$(printf '%s\n' "$members" | lines_like "server.$id=*;*" && printf '%s\n' "$members" | lines_like '*;*')}
port=$(printf '%s\n' "${port:-2181}" | head -n 1)
port=${port##*[:;]}
if [ $# -gt 0 ]; then
  path=$(for option in -cp -classpath; do printf '%s\n' "$cmdline" | values_after "$option"; done)
  # Needs ptrace permission on the server process, and only relative class paths depend on it.
  cd "$process/cwd" 2>/dev/null || :
  # ZooKeeper's own scripts read client credentials from CLIENT_JVMFLAGS, too.
  # shellcheck disable=SC2086 # a list of flags
  attempt with_room 64 "$(printf '%s\n' "$cmdline" | head -n 1)" -Xms8m -Xmx24m -XX:TieredStopAtLevel=1 ${CLIENT_JVMFLAGS-} -cp "$path" \
    org.apache.zookeeper.ZooKeeperMain -server "127.0.0.1:$port" "$@"
  ok
fi
srvr "$port" || {
  echo "no response on port $port" >&2
  exit 1
}
echo
case "$cmdline" in *zookeeper.reconfigEnabled=true*) reconfig=true ;; *) reconfig=$(value reconfigEnabled) ;; esac
printf '%s\n' "myid=$id" "reconfigEnabled=$reconfig" "$members" end
