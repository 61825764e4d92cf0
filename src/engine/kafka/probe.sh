if [ "$1" = kafka-voters ]; then
  print_section voters tool kafka-metadata-quorum "$bootstrap" describe --replication || exit
else
  print_section topics tool kafka-topics "$bootstrap" --describe || exit
  id=$(env_or_file KAFKA_NODE_ID KAFKA_CFG_NODE_ID KAFKA_BROKER_ID KAFKA_CFG_BROKER_ID)
  files="/bitnami/kafka/data/meta.properties /var/lib/kafka/data/meta.properties /tmp/kraft-combined-logs/meta.properties"
  printf '# id\n%s\n' "${id:-$(sed -n 's/^node.id=//p' $files 2>/dev/null | head -n 1)}"
fi
echo '# end'
