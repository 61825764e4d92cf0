# Prints the queues, or else the status of the cluster. Changes nothing.
probe_id=$1

if [ "$probe_id" = rabbitmq-queues ]; then
  # Like `list_queues`, but for all virtual hosts at once, and with the node of classic queues. The delayed message plugin keeps
  # its messages in a table on one node, so they are listed like a classic queue. Retained MQTT messages are on one node too.
  # `info_all` omits a queue whose node has failed without a shutdown, so such a queue is read from its record.
  print_section queues tool rabbitmqctl -q eval --formatter json '
    Listed = [(maps:from_list(I))#{home => try node(proplists:get_value(pid, I)) catch _:_ -> none end}
     || V <- rabbit_vhost:list_names(), I <- rabbit_amqqueue:info_all(V, [name, type, durable, members, online, pid])],
    Names = sets:from_list([maps:get(name, I) || I <- Listed]),
    Replicas = fun(Ns) -> #{members => Ns, online => [N || N <- Ns, lists:member(N, [node() | nodes()])]} end,
    Listed ++
    [(case maps:get(nodes, amqqueue:get_type_state(Q), none) of
        none -> #{members => <<>>, online => <<>>}; Ns when is_list(Ns) -> Replicas(Ns); Ns -> Replicas(maps:keys(Ns))
      end)#{name => amqqueue:get_name(Q), durable => amqqueue:is_durable(Q), home => try amqqueue:qnode(Q) catch _:_ -> none end,
            type => case amqqueue:get_type(Q) of rabbit_stream_queue -> stream; rabbit_quorum_queue -> quorum; _ -> classic end}
     || Q <- rabbit_amqqueue:list(), not sets:is_element(amqqueue:get_name(Q), Names)] ++
    [#{name => {resource, <<"/">>, queue, <<"(delayed messages)">>}, type => classic, durable => true, members => <<>>, online => <<>>, home => N}
     || N <- [node() | nodes()],
        case rpc:call(N, ets, info, [list_to_atom("rabbit_delayed_message" ++ atom_to_list(N)), size], 3000) of
          undefined -> false; Size when is_integer(Size) -> Size > 0
        end] ++
    [#{name => {resource, <<"/">>, queue, <<"MQTT">>}, type => retained, durable => false, members => <<>>, online => <<>>, home => N}
     || N <- [node() | nodes()], T <- rpc:call(N, dets, all, [], 3000), is_atom(T),
        lists:prefix("rabbit_mqtt_retained_", atom_to_list(T)), rpc:call(N, dets, info, [T, size], 3000) /= 0].' || exit
else
  print_section status tool rabbitmqctl -q cluster_status --formatter json || exit
  main_file=${RABBITMQ_CONFIG_FILE:-/etc/rabbitmq/rabbitmq}
  backend=$(cat "${main_file%.conf}.conf" /etc/rabbitmq/conf.d/*.conf /opt/bitnami/rabbitmq/etc/rabbitmq/*.conf 2>/dev/null |
    lines_like '*cluster_formation.peer_discovery_backend*' | lines_like '[!#]*') || true
  if [ -n "$backend" ]; then printf '# discovery\nconfigured\n'; fi
  printf '# node\n%s\n' "${RABBITMQ_NODENAME:-${RABBITMQ_NODE_NAME:-rabbit@$(hostname)}}"
fi
echo '# end'
