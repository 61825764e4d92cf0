# Returns the replication credentials and connection options of this replica: `NAME=VALUE ...`, with texts in hexadecimal.
file=$(sql 'SELECT @@datadir;')/master.info
if [ "$family" = mariadb ] || [ -e "$file" ]; then
  if [ ! -r "$file" ]; then failed "no replication credentials in $file"; fi
  line() { head -n "$1" "$file" | tail -n 1; }
  hex() { line "$1" | tr -d '\n' | od -An -v -tx1 | tr -d ' \n'; }
  fields="USER=$(hex 5) PASSWORD=$(hex 6) CONNECT_RETRY=$(line 8) SSL=$(line 9) SSL_CA=$(hex 10) SSL_CAPATH=$(hex 11) SSL_CERT=$(hex 12)"
  fields="$fields SSL_CIPHER=$(hex 13) SSL_KEY=$(hex 14) SSL_VERIFY_SERVER_CERT=$(line 15) HEARTBEAT_PERIOD=$(line 16)"
  ok "$fields"
fi
fields=$(sql "SELECT CONCAT_WS(' ', CONCAT('USER=', HEX(User_name)), CONCAT('PASSWORD=', HEX(User_password)),
    CONCAT('CONNECT_RETRY=', Connect_retry), CONCAT('RETRY_COUNT=', Retry_count), CONCAT('HEARTBEAT_PERIOD=', Heartbeat),
    CONCAT('SSL=', Enabled_ssl), CONCAT('SSL_VERIFY_SERVER_CERT=', Ssl_verify_server_cert), CONCAT('GET_PUBLIC_KEY=', Get_public_key),
    CONCAT('PUBLIC_KEY_PATH=', HEX(Public_key_path)), CONCAT('SSL_CA=', HEX(Ssl_ca)), CONCAT('SSL_CERT=', HEX(Ssl_cert)),
    CONCAT('SSL_KEY=', HEX(Ssl_key)))
  FROM mysql.slave_master_info WHERE Channel_name = '';")
ok "$fields"
