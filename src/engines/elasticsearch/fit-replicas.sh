# Gives each yellow index one replica if there is a node for it, and none otherwise.
indices=$(get "$base/_cat/indices?health=yellow&h=index&expand_wildcards=all")
for index in $indices; do
  response=$(get "$base/$index/_settings" PUT '{"index.auto_expand_replicas": "0-1"}')
  case $response in
    *'"acknowledged":true'*) echo "$index: auto_expand_replicas is 0-1" ;;
    *) failed "$index: $response" ;;
  esac
done
