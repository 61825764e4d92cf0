# Logs in to $master_host:$master_port with the replication credentials of this server, and sets
# $reply. Its last line is that of the server.
master_host=$1 master_port=$2

account=$(setting masteruser primaryuser) || account=
# Without CONFIG, a password in the arguments cannot be read. It is usually that of the container.
secret=$(setting masterauth primaryauth) || secret=$password
reply=$(
  if [ "$(setting tls-replication)" = yes ]; then use_tls; fi
  log_in_as "$account" "$secret"
  cli -h "$master_host" -p "$master_port" PING 2>&1
) || true
