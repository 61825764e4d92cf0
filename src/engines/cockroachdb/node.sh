# Lists all nodes; with arguments, runs `cockroach node` with them.
PATH=$PATH:/cockroach
certs=$(flag certs-dir)
port_of() { case $1 in *:*) case ${1##*:} in *[!0-9]*) ;; *) printf %s "${1##*:}" ;; esac ;; esac }
rpc_port=$(port_of "$(flag listen-addr)")
rpc_port=${rpc_port:-$(flag port)}
sql_port=$(port_of "$(flag sql-addr)")
# `node status` uses SQL, the other commands use RPC. The operator gives them different ports.
if [ $# -gt 0 ]; then port=$rpc_port; else port=${sql_port:-$rpc_port}; fi
host=127.0.0.1:${port:-26257}
is_insecure() { [ -n "$(tr '\0' '\n' 2>/dev/null </proc/1/cmdline | lines_like '*--insecure*')" ]; }
node() {
  if is_insecure; then
    cockroach node "$@" --host="$host" --insecure
  else
    cockroach node "$@" --host="$host" --certs-dir="$certs"
  fi
}
# The chart keeps the certificate of root apart from that of the node, and mounts it only on request.
for certs in "$certs" "${COCKROACH_CERTS_DIR-}" /cockroach/cockroach-certs /cockroach/certs ''; do
  if [ -r "$certs/client.root.crt" ]; then break; fi
done
if [ -z "$certs" ] && ! is_insecure; then no_credentials "the container has no client.root.crt"; fi
if [ $# -gt 0 ]; then
  attempt node "$@"
  ok
fi
print_section nodes node status --all --format=csv || exit
echo '# end'
