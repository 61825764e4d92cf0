# Queries the masters with yb-admin, or runs the given yb-admin command. Their addresses are in the flags of the local server.
PATH=$PATH:/home/yugabyte/bin
# The Helm chart passes all flags in a file: `--flagfile PATH`.
flag_file=$(flag flagfile)
flag_file=${flag_file:-$(arguments | values_after --flagfile | head -n 1)}
setting() {
  value=$(flag "$1")
  if [ -z "$value" ] && [ -r "$flag_file" ]; then value=$(tr -d ' \t' <"$flag_file" | values_of "--$1=" | tail -n 1); fi
  printf %s "$value"
}
masters=$(setting tserver_master_addrs)
masters=${masters:-$(setting master_addresses)}
# Servers accept alternatives in braces, and yb-admin does not.
masters=$(printf %s "$masters" | tr -d '{}')
if [ -z "$masters" ]; then failed "no server process with the master addresses in its flags"; fi
certs=
if [ "$(setting use_node_to_node_encryption)" = true ]; then certs=$(setting certs_dir); fi
admin() { yb-admin -timeout_ms 3000 -master_addresses "$masters" ${certs:+-certs_dir_name "$certs"} "$@"; }
if [ $# -gt 0 ]; then
  attempt admin "$@"
  ok
fi
print_section masters admin list_all_masters || exit
leader=$(printf '%s\n' "$output" | lines_like '*:7100*[[:space:]]LEADER*' | { read -r _ address _ && printf %s "${address%:*}"; } || true)
print_section servers admin list_all_tablet_servers
# Servers in other namespaces can have the same short name.
own=$(hostname -f 2>/dev/null || hostname)
ip=$(hostname -i 2>/dev/null)
ip=${ip%% *}
server=$(printf '%s\n' "$output" | while read -r uuid address _; do
  host=${address%:*}
  case "$own." in "$host".*) echo "$uuid" ;; *) if [ "$host" = "${ip:--}" ]; then echo "$uuid"; fi ;; esac
done | head -n 1)
# It fails if the answer is no, and in versions that lack it.
is_safe_to_stop() { if admin are_nodes_safe_to_take_down "$server" 2>&1; then printf '\nsafe\n'; fi; }
if [ -n "$server" ]; then
  print_section tablets admin list_tablets_for_tablet_server "$server"
  print_section takedown is_safe_to_stop
fi
print_section universe admin get_universe_config
# Under-replicated tablets are reported over HTTP only.
if [ -n "$leader" ]; then print_section health curl -skf --max-time 1 "http://$leader:7000/api/v1/health-check"; fi
print_section build cat /home/yugabyte/version_metadata.json
echo '# end'
