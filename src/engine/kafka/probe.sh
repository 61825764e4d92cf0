if [ "$1" = kafka-voters ]; then
  tell voters tool kafka-metadata-quorum "$at" describe --replication || exit
else
  tell topics tool kafka-topics "$at" --describe || exit
  id=$(given KAFKA_NODE_ID KAFKA_CFG_NODE_ID KAFKA_BROKER_ID KAFKA_CFG_BROKER_ID)
  files="/bitnami/kafka/data/meta.properties /var/lib/kafka/data/meta.properties /tmp/kraft-combined-logs/meta.properties"
  printf '# id\n%s\n' "${id:-$(sed -n 's/^node.id=//p' $files 2>/dev/null | head -n 1)}"
fi
echo '# end'
