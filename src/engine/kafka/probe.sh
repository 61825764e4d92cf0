if [ "$1" = kafka-voters ]; then
  print_section voters tool kafka-metadata-quorum describe --replication || exit
else
  # A controller without a broker does not list topics.
  if [ "$roles" = controller ]; then
    printf '# roles\ncontroller\n'
  else
    print_section topics tool kafka-topics --describe || exit
  fi
  # The start command may have changed the variables, so the ID on the volume comes first.
  on_volume() {
    sed -n "s/^$1=//p" "$(list_entry log.dirs '\(.*\)')/meta.properties" /bitnami/kafka/data/meta.properties \
      /var/lib/kafka/data/meta.properties /tmp/kraft-combined-logs/meta.properties 2>/dev/null | head -n 1
  }
  id=$(on_volume node.id) cluster=$(on_volume cluster.id)
  if [ -n "$cluster" ]; then printf '# cluster\n%s\n' "$cluster"; fi
  printf '# id\n%s\n' "${id:-$(env_or_file KAFKA_NODE_ID KAFKA_CFG_NODE_ID KAFKA_BROKER_ID KAFKA_CFG_BROKER_ID)}"
  rack=$(setting broker.rack)
  if [ -n "$rack" ]; then printf '# rack\n%s\n' "$rack"; fi
fi
echo '# end'
