# Defines `run_nodetool`, which runs nodetool against the local node with the given arguments.
# Credentials are read inside the container and reach nodetool through stdin only.
nodetool=
for candidate in nodetool "${CASSANDRA_HOME-}/bin/nodetool" /opt/cassandra/bin/nodetool /opt/bitnami/cassandra/bin/nodetool \
  /opt/dse/bin/nodetool; do
  if command -v "$candidate" >/dev/null 2>&1; then nodetool=$candidate; break; fi
done
if [ -z "$nodetool" ]; then no_client "no nodetool found"; fi
# The server's JVM agents must not load into nodetool.
unset JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS
user=$(env_or_file CASSANDRA_JMX_USERNAME CASSANDRA_JMX_USER JMX_USERNAME)
password=$(env_or_file CASSANDRA_JMX_PASSWORD JMX_PASSWORD)
port=$(env_or_file CASSANDRA_JMX_PORT_NUMBER)
# Only this variable overrides the options of the script nodetool, which takes the heap size of the server. A short-lived JVM starts faster
# without the C2 compiler.
start_jvm() { _JAVA_OPTIONS="-Xms8m -Xmx$(heap_mib 64)m -XX:TieredStopAtLevel=1" "$nodetool" "$@"; }
call_nodetool() {
  if [ -n "$password" ]; then set -- -u "${user:-cassandra}" -pwf /dev/stdin "$@"; fi
  if [ -n "$port" ]; then set -- -p "$port" "$@"; fi
  printf '%s %s\n' "${user:-cassandra}" "$password" | start_jvm "$@"
}
run_nodetool() { with_room 80 call_nodetool "$@"; }
