#!/bin/bash
# Kafka's own tools, each by the name that it has in the distribution.
java=resident
case $(basename "$0" .sh) in
kafka-topics) class=org.apache.kafka.tools.TopicCommand ;;
kafka-metadata-quorum) class=org.apache.kafka.tools.MetadataQuorumCommand ;;
kafka-reassign-partitions) class=org.apache.kafka.tools.reassign.ReassignPartitionsCommand ;;
kafka-cluster) class=org.apache.kafka.tools.ClusterTool ;;
kafka-console-producer) class=kafka.tools.ConsoleProducer java=java ;; # reads stdin
kafka-console-consumer) class=org.apache.kafka.tools.consumer.ConsoleConsumer java=java ;; # a resident one misses brokers that have moved
esac
# The resident JVM has a security manager, and would cache the address of a former pod forever. It keeps the options of its first call.
options='-Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dsun.net.inetaddr.ttl=1'
# The published scripts start a JVM for each call, with the options in these variables.
if [ "${TOOLS-}" = published ]; then
  java=java
  options="${KAFKA_HEAP_OPTS:--Xmx256M} ${KAFKA_JVM_PERFORMANCE_OPTS:--XX:+UseG1GC} ${KAFKA_JMX_OPTS:--Dcom.sun.management.jmxremote}"
fi
# shellcheck disable=SC2086 # a list of words
exec $java $options -Dorg.slf4j.simpleLogger.defaultLogLevel=error \
  -cp "/opt/kafka/classes:/opt/kafka/libs/*" "$class" "$@"
