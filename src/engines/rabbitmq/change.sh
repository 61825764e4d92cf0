# Changes the cluster membership or the queue replicas of NODE, run on a remaining node: COMMAND NODE [ARGUMENT...].
# Every command can be repeated: a change that is done already is not an error.
action=$1 node=$2
shift 2
# Runs a command that prints only errors to stdout, and exits with 0.
expect_no_output() {
  output=$("$@") || exit_on_error $? "$output"
  if [ -n "$output" ]; then exit_on_error 1 "$output"; fi
}
# Adds a replica to each stream that still exists. They are given as pairs of virtual host and name.
add_to_streams() {
  while [ $# -gt 1 ]; do
    vhost=$1 stream=$2
    output=$(tool rabbitmq-streams -q add_replica --vhost "$vhost" "$stream" "$node" 2>&1) || case $output in
      *not_found* | *'not found'*) ;;
      *) exit_on_error $? "$output" ;;
    esac
    shift 2
  done
}
# Like `rabbitmq-streams delete_replica`, for all streams that the node has now. A client may delete one meanwhile.
shrink_streams() {
  attempt tool rabbitmqctl -q eval "[case rabbit_stream_queue:delete_replica(V, Name, '$node') of ok -> ok; {error, not_found} -> ok end
    || V <- rabbit_vhost:list_names(),
       I <- rabbit_amqqueue:info_all(V, [name, type, members]), #{type := stream, name := {resource, _, _, Name}, members := Members} <- [maps:from_list(I)],
       lists:member('$node', Members)]."
}
# Removes the node from the cluster, with any queue replicas that it still has.
forget() {
  output=$(tool rabbitmqctl -q forget_cluster_node "$node" 2>&1) || case $output in
    *not_a_cluster_node*) ;;
    *) exit_on_error $? "$output" ;;
  esac
}
# In 4.3, the node's part of the stream coordinator survives a reset. It is no member any more, and keeps the others from starting one.
# A new one is no member either, but only for a moment.
delete_stale_coordinator() {
  attempt tool rabbitmqctl -q eval "Name = rabbit_stream_coordinator, Id = {Name, '$node'},
    IsStale = fun() -> is_pid(rpc:call('$node', erlang, whereis, [Name], 3000)) andalso
      case ra:members({Name, node()}) of {ok, Members, _} -> not lists:member(Id, Members); _ -> false end end,
    IsStale() andalso timer:sleep(3000) == ok andalso IsStale() andalso ra:force_delete_server(coordination, Id)."
}
join_cluster() {
  attempt tool rabbitmqctl -q -n "$node" stop_app
  attempt tool rabbitmqctl -q -n "$node" join_cluster "$1"
  attempt tool rabbitmqctl -q -n "$node" start_app
}
# Joining deletes what a node has accepted as a cluster of its own. Queues update their counters every five seconds.
require_no_messages() {
  attempt tool rabbitmqctl -q -n "$node" suspend_listeners
  attempt tool rabbitmqctl -q -n "$node" eval '[rabbit_networking:close_connection(Pid, "joining its cluster") || Pid <- rabbit_networking:local_connections()],
    timer:sleep(6000),
    {messages, lists:sum([N || V <- rabbit_vhost:list_names(), [{messages, N}] <- rabbit_amqqueue:info_all(V, [messages]), is_integer(N)])}.'
  case $output in
    *'{messages,0}'*) ;;
    *) failed "$node has accepted messages as a cluster of its own: run rabbitmqctl resume_listeners there, and move them to the others" ;;
  esac
}
# Makes an empty node join the cluster of the node $1, unless peer discovery has done that.
admit() {
  attempt tool rabbitmqctl -q -n "$node" eval "{rabbit_boot_state:get(), catch lists:member('$1', rabbit_nodes:all())}."
  case $output in
    *'{ready,true}'*) return ;;
    *'{ready,false}'*) require_no_messages ;;
    # An earlier attempt has stopped it.
    *'{stopped,'*) ;;
    *) again "$node is starting" ;;
  esac
  join_cluster "$1"
}
case $action in
shrink)
  expect_no_output tool rabbitmq-queues -q shrink "$node" --errors-only
  shrink_streams
  ;;
grow)
  vhost_pattern=$1 queue_pattern=$2
  shift 2
  expect_no_output tool rabbitmq-queues -q grow "$node" all --vhost-pattern "$vhost_pattern" --queue-pattern "$queue_pattern" --errors-only
  if [ $# -gt 0 ]; then delete_stale_coordinator; fi
  add_to_streams "$@"
  ;;
drain | revive) attempt tool rabbitmq-upgrade -q -n "$node" "$action" ;;
leave)
  attempt tool rabbitmqctl -q -n "$node" stop_app
  forget
  # It can join again as a new node.
  attempt tool rabbitmqctl -q -n "$node" reset
  ;;
join) attempt tool rabbitmqctl -q -n "$node" start_app ;;
join-cluster) join_cluster "$1" ;;
admit) admit "$1" ;;
forget) forget ;;
esac
ok
