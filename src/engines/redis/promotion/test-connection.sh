# Connects to $master_host:$master_port with the replication credentials of this server, and checks
# that its configuration can be saved.
master_host=$1 master_port=$2

name=$(cli CONFIG GET masteruser | tail -n +2)
secret=$(cli CONFIG GET masterauth | tail -n +2)
reply=$(
  unset REDISCLI_AUTH VALKEYCLI_AUTH
  if [ -n "$secret" ]; then export REDISCLI_AUTH="$secret" VALKEYCLI_AUTH="$secret"; fi
  cli -h "$master_host" -p "$master_port" ${name:+--user "$name"} PING 2>&1
) || true
# The reply is on the last line, after warnings.
case $reply in
  *PONG) ;;
  *) failed "cannot connect to $master_host:$master_port with the replication credentials (masterauth): $reply" ;;
esac
rewrite_config
ok
