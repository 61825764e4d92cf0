# Prints what the probe $probe_id asks for. Only the topics and the voters of the cluster need a JVM. Changes nothing.
probe_id=$1

log_directories() {
  directories=$(setting log.dirs)
  printf '%s\n' "${directories:-$(setting log.dir)}" | tr -d ' ' | tr ',' '\n'
}
# Prints the KiB and the name of each partition on this broker's volumes. One may be deleted meanwhile.
stored_sizes() {
  log_directories | while read -r directory; do (cd "$directory" && du -sk -- *-[0-9]*) 2>/dev/null || true; done
}
# Prints the topics that have a partition on this broker's volumes.
stored_topics() {
  log_directories | while read -r directory; do
    for log in "$directory"/*-[0-9]*/partition.metadata; do printf '%s\n' "${log#"$directory"/}"; done
  done | sed -n 's|-[0-9][0-9]*/partition.metadata$||p' | sort -u
}
# Fails unless this server responds. ApiVersions is the one request that needs no login: https://kafka.apache.org/protocol#api_versions
require_response() {
  case $protocol in
    SSL | SASL_SSL) tool kafka-metadata-quorum describe --status >/dev/null </dev/null || exit ;;
    *)
      # Its length, its key 18, version 0, a correlation ID, and no client ID.
      request='\0\0\0\012\0\022\0\0\0\0\0\001\377\377'
      # shellcheck disable=SC2016 # expanded by bash
      bash -c 'exec 3<>"/dev/tcp/127.0.0.1/$0" && printf "$1" >&3 && read -r -n 1 <&3' "$port" "$request" 2>/dev/null ||
        failed "no response on port $port" ;;
  esac
}
# The start command may have changed the variables, so the IDs on the volume come first.
on_volume() {
  first_directory=$(list_entry log.dirs '\(.*\)')
  sed -n "s/^$1=//p" "$first_directory/meta.properties" /bitnami/kafka/data/meta.properties \
    /var/lib/kafka/data/meta.properties /tmp/kraft-combined-logs/meta.properties 2>/dev/null | head -n 1
}
case $probe_id in
  kafka)
    require_response
    if [ "$roles" = controller ]; then printf '# roles\ncontroller\n'; fi
    id=$(on_volume node.id) cluster=$(on_volume cluster.id) rack=$(setting broker.rack)
    printf '# id\n%s\n' "${id:-$(env_or_file KAFKA_NODE_ID KAFKA_CFG_NODE_ID KAFKA_BROKER_ID KAFKA_CFG_BROKER_ID)}"
    if [ -n "$cluster" ]; then printf '# cluster\n%s\n' "$cluster"; fi
    if [ -n "$rack" ]; then printf '# rack\n%s\n' "$rack"; fi
    if ! has_room "$tool_mib"; then printf '# memory\nfull\n'; fi
    printf '# stored\n%s\n' "$(stored_topics)" ;;
  kafka-topics) print_section topics tool kafka-topics --describe || exit ;;
  kafka-voters) print_section voters tool kafka-metadata-quorum describe --replication || exit ;;
  kafka-stored) printf '# stored\n%s\n# sizes\n%s\n' "$(stored_topics)" "$(stored_sizes)" ;;
esac
echo '# end'
