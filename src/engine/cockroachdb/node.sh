# Lists all nodes; with arguments, runs `cockroach node` with them.
PATH=$PATH:/cockroach
certs=$(flag certs-dir)
node() {
  if tr '\0' '\n' 2>/dev/null < /proc/1/cmdline | grep -q -e '--insecure'; then
    cockroach node "$@" --host=127.0.0.1:26257 --insecure
  else
    cockroach node "$@" --host=127.0.0.1:26257 --certs-dir="${certs:-${COCKROACH_CERTS_DIR:-/cockroach/cockroach-certs}}"
  fi
}
if [ $# -gt 0 ]; then
  attempt node "$@"
  ok
fi
print_section nodes node status --all --format=csv || exit
echo '# end'
