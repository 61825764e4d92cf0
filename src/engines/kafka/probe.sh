# Prints the voters, or else the topics and the identity of this server. Changes nothing.
probe_id=$1

if [ "$probe_id" = kafka-voters ]; then
  print_section voters tool kafka-metadata-quorum describe --replication || exit
else
  # A controller without a broker does not list topics.
  if [ "$roles" = controller ]; then
    printf '# roles\ncontroller\n'
  else
    directories=$(setting log.dirs)
    # Prints the topics that have a partition on this broker's volumes.
    stored_topics() {
      printf '%s\n' "${directories:-$(setting log.dir)}" | tr -d ' ' | tr ',' '\n' | while read -r directory; do
        for log in "$directory"/*-[0-9]*/partition.metadata; do printf '%s\n' "${log#"$directory"/}"; done
      done | sed -n 's|-[0-9][0-9]*/partition.metadata$||p' | sort -u
    }
    before=$(stored_topics)
    print_section topics tool kafka-topics --describe || exit
    # ACLs hide topics without an error. One that was created or deleted meanwhile is not in both lists.
    printf '# stored\n%s\n' "$(printf '%s\n' "$before" "$(stored_topics)" | sort | uniq -d)"
  fi
  # The start command may have changed the variables, so the ID on the volume comes first.
  first_directory=$(list_entry log.dirs '\(.*\)')
  on_volume() {
    sed -n "s/^$1=//p" "$first_directory/meta.properties" /bitnami/kafka/data/meta.properties \
      /var/lib/kafka/data/meta.properties /tmp/kraft-combined-logs/meta.properties 2>/dev/null | head -n 1
  }
  id=$(on_volume node.id) cluster=$(on_volume cluster.id)
  if [ -n "$cluster" ]; then printf '# cluster\n%s\n' "$cluster"; fi
  printf '# id\n%s\n' "${id:-$(env_or_file KAFKA_NODE_ID KAFKA_CFG_NODE_ID KAFKA_BROKER_ID KAFKA_CFG_BROKER_ID)}"
  rack=$(setting broker.rack)
  if [ -n "$rack" ]; then printf '# rack\n%s\n' "$rack"; fi
fi
echo '# end'
