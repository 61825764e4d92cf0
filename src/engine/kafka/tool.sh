PATH=$PATH:/opt/kafka/bin:/opt/bitnami/kafka/bin
# The server uses the JMX port already: a tool with the same settings would not start.
unset JMX_PORT KAFKA_JMX_OPTS KAFKA_OPTS
export KAFKA_HEAP_OPTS=-Xmx128m
bootstrap=--bootstrap-server=127.0.0.1:${KAFKA_PORT_NUMBER:-9092}
tool() {
  name=$1
  shift
  command -v "$name" >/dev/null 2>&1 || name=$name.sh
  "$name" "$@"
}
