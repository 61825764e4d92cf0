if [ "$1" = rabbitmq-queues ]; then
  # Like `list_queues`, but for all virtual hosts at once, and with the node of classic queues.
  print_section queues rabbitmqctl -q eval --formatter json '
    [(maps:from_list(I))#{home => try node(proplists:get_value(pid, I)) catch _:_ -> none end}
     || V <- rabbit_vhost:list_names(), I <- rabbit_amqqueue:info_all(V, [name, type, durable, members, online, pid])].' || exit
else
  print_section status rabbitmqctl -q cluster_status --formatter json || exit
  printf '# node\n%s\n' "${RABBITMQ_NODENAME:-${RABBITMQ_NODE_NAME:-rabbit@$(hostname)}}"
fi
echo '# end'
