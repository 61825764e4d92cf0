# Defines `tool`, which runs one of Kafka's tools against the server of this container.
PATH=$PATH:/opt/kafka/bin:/opt/bitnami/kafka/bin
# The options of the server are not for a tool: its JMX port is in use, and its heap does not fit twice.
unset JMX_PORT KAFKA_OPTS JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS _JAVA_OPTIONS
# Without a value, the scripts would start a JMX agent and the collector G1.
export KAFKA_JMX_OPTS=-Djava.awt.headless=true KAFKA_JVM_PERFORMANCE_OPTS='-XX:+UseSerialGC -XX:TieredStopAtLevel=1'
tool_mib=64
start_jvm() { KAFKA_HEAP_OPTS="-Xms8m -Xmx$(heap_mib 48)m" "$@"; }
started_with=$(cat /proc/[0-9]*/cmdline 2>/dev/null | tr '\0' '\n' | sed -n '/^kafka\.Kafka$/{n;p;q;}')
for server_config in "$started_with" /opt/kafka/config/server.properties /opt/bitnami/kafka/config/server.properties \
  /etc/kafka/kafka.properties /dev/null; do
  if [ -r "$server_config" ]; then break; fi
done
# Prints the last value of a setting. Certificates in the file continue over several lines.
# shellcheck disable=SC2016 # the last line, for sed
setting() { sed -n -e :a -e '/\\$/{$!N;s/\\\n *//;ta' -e '}' -e "/^$1 *=/h" -e '${x;s/^[^=]*= *//p;}' "$server_config"; }
# Prints the first part of a list setting $1 that the group of the pattern $2 matches.
list_entry() { setting "$1" | tr ',' '\n' | sed -n "s/ //g;\\|^$2\$|{s|^$2\$|\\1|p;q;}"; }
roles=$(setting process.roles)
if [ "$roles" = controller ]; then
  listener=$(list_entry controller.listener.names '\(.*\)')
  port=$(list_entry listeners "$listener://.*:\([0-9]*\)")
  port=${port:-9093}
  bootstrap=--bootstrap-controller=127.0.0.1:$port
  user=$(env_or_file KAFKA_CONTROLLER_USER) password=$(env_or_file KAFKA_CONTROLLER_PASSWORD)
else
  port=${KAFKA_PORT_NUMBER:-9092}
  listener=$(list_entry listeners "\(.*\)://.*:$port")
  bootstrap=--bootstrap-server=127.0.0.1:$port
  user=$(env_or_file KAFKA_CLIENT_USER) password=$(env_or_file KAFKA_CLIENT_PASSWORD)
  if [ -z "$user" ]; then
    user=$(env_or_file KAFKA_CLIENT_USERS | cut -d , -f 1) password=$(env_or_file KAFKA_CLIENT_PASSWORDS | cut -d , -f 1)
  fi
fi
prefix=listener.name.$(printf %s "$listener" | tr '[:upper:]' '[:lower:]')
# Prints the client properties for the listener's TLS: the server's own stores. Its certificate does not name 127.0.0.1.
tls_properties() {
  echo ssl.endpoint.identification.algorithm=
  for key in truststore.location truststore.password truststore.type truststore.certificates keystore.location keystore.password \
    keystore.type keystore.key keystore.certificate.chain key.password; do
    value=$(setting "$prefix.ssl.$key")
    value=${value:-$(setting "ssl.$key")}
    if [ -n "$value" ]; then printf 'ssl.%s=%s\n' "$key" "$value"; fi
  done
}
# Prints the client properties for the listener's SASL.
sasl_properties() {
  mechanisms=$(setting "$prefix.sasl.enabled.mechanisms")
  case ${mechanisms:-$(setting sasl.enabled.mechanisms)} in
    *PLAIN*) mechanism=PLAIN module=plain.PlainLoginModule ;;
    *SCRAM-SHA-512*) mechanism=SCRAM-SHA-512 module=scram.ScramLoginModule ;;
    *SCRAM-SHA-256*) mechanism=SCRAM-SHA-256 module=scram.ScramLoginModule ;;
    *) return 1 ;;
  esac
  if [ -n "$user" ] && [ -n "$password" ]; then
    # Escaped twice: for JAAS, and for the properties file.
    login="username=\"$user\" password=\"$(printf '%s\n' "$password" | sed 's/\\/\\\\\\\\/g; s/"/\\\\"/g')\""
  else
    login=$(setting "$prefix.plain.sasl.jaas.config" | sed -n 's/.* user_\([^=]*\)=\("[^"]*"\).*/username="\1" password=\2/p')
  fi
  [ -n "$login" ] && printf '%s\n' "sasl.mechanism=$mechanism" \
    "sasl.jaas.config=org.apache.kafka.common.security.$module required $login;"
}
# Without the right protocol, a tool gets no error and waits until its timeout.
protocol=$(list_entry listener.security.protocol.map "$listener:\(.*\)")
protocol=${protocol:-$listener}
properties=
case $protocol in
  SASL_*) properties=$(sasl_properties) || no_credentials "listener $listener requires SASL, and the container has no credentials for it" ;;
esac
case $protocol in SSL | SASL_SSL) properties=$(tls_properties; printf %s "$properties") ;; esac
# The tools read properties only from a regular file. It is in memory, and only this user can read it.
tool() (
  name=$1 file=
  shift
  if [ -n "$properties" ]; then
    file=$(mktemp) || exit
    trap 'rm -f "$file"' EXIT
    printf '%s\n' "security.protocol=$protocol" "$properties" >"$file"
  fi
  case $name in
    kafka-cluster) set -- "$@" "$bootstrap" ${file:+--config "$file"} ;;
    *) set -- "$bootstrap" ${file:+--command-config "$file"} "$@" ;;
  esac
  command -v "$name" >/dev/null 2>&1 || name=$name.sh
  with_room "$tool_mib" start_jvm "$name" "$@"
)
