# Returns the replication credentials and connection options of this replica, as part of a CHANGE REPLICATION SOURCE statement.
if [ "$family" = mariadb ]; then
  file=$(sql 'SELECT @@datadir;')/master.info
  if [ ! -r "$file" ]; then failed "no replication credentials in $file"; fi
  quoted() { sed -n "$1p" "$file" | sed "s/\\\\/\\\\\\\\/g; s/'/\\\\'/g"; }
  clauses="MASTER_USER = '$(quoted 5)', MASTER_PASSWORD = '$(quoted 6)', MASTER_CONNECT_RETRY = $(quoted 8), MASTER_SSL = $(quoted 9)"
  line=10
  for name in CA CAPATH CERT CIPHER KEY; do
    value=$(quoted "$line")
    if [ -n "$value" ]; then clauses="$clauses, MASTER_SSL_$name = '$value'"; fi
    line=$((line + 1))
  done
  clauses="$clauses, MASTER_SSL_VERIFY_SERVER_CERT = $(quoted 15), MASTER_HEARTBEAT_PERIOD = $(quoted 16)"
  ok "$clauses"
fi
clauses=$(sql "SELECT CONCAT_WS(', ', CONCAT('SOURCE_USER = ', QUOTE(User_name)),
    CONCAT('SOURCE_PASSWORD = ', QUOTE(User_password)), CONCAT('SOURCE_CONNECT_RETRY = ', Connect_retry),
    CONCAT('SOURCE_RETRY_COUNT = ', Retry_count), CONCAT('SOURCE_HEARTBEAT_PERIOD = ', Heartbeat),
    CONCAT('SOURCE_SSL = ', Enabled_ssl), CONCAT('SOURCE_SSL_VERIFY_SERVER_CERT = ', Ssl_verify_server_cert),
    CONCAT('GET_SOURCE_PUBLIC_KEY = ', Get_public_key),
    IF(Public_key_path = '', NULL, CONCAT('SOURCE_PUBLIC_KEY_PATH = ', QUOTE(Public_key_path))),
    IF(Ssl_ca = '', NULL, CONCAT('SOURCE_SSL_CA = ', QUOTE(Ssl_ca))),
    IF(Ssl_cert = '', NULL, CONCAT('SOURCE_SSL_CERT = ', QUOTE(Ssl_cert))),
    IF(Ssl_key = '', NULL, CONCAT('SOURCE_SSL_KEY = ', QUOTE(Ssl_key))))
  FROM mysql.slave_master_info WHERE Channel_name = '';")
ok "$clauses"
