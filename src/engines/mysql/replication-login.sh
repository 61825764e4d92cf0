# The login of a replica at its source. $fields has its credentials and connection options: `NAME=VALUE ...`, with texts in hexadecimal.
# Sets $fields to those of this replica; empty if it has stored none.
read_fields() {
  file=$(sql 'SELECT @@datadir;')/master.info fields=
  if [ "$family" = mariadb ] || [ -e "$file" ]; then
    if [ ! -r "$file" ]; then return; fi
    line() { head -n "$1" "$file" | tail -n 1; }
    hex() { line "$1" | tr -d '\n' | od -An -v -tx1 | tr -d ' \n'; }
    fields="USER=$(hex 5) PASSWORD=$(hex 6) CONNECT_RETRY=$(line 8) SSL=$(line 9) SSL_CA=$(hex 10) SSL_CAPATH=$(hex 11) SSL_CERT=$(hex 12)"
    fields="$fields SSL_CIPHER=$(hex 13) SSL_KEY=$(hex 14) SSL_VERIFY_SERVER_CERT=$(line 15) HEARTBEAT_PERIOD=$(line 16)"
    return
  fi
  key_fields="CONCAT('GET_PUBLIC_KEY=', Get_public_key), CONCAT('PUBLIC_KEY_PATH=', HEX(Public_key_path)),"
  case $version in 5.*) key_fields= ;; esac
  fields=$(sql "SELECT CONCAT_WS(' ', CONCAT('USER=', HEX(User_name)), CONCAT('PASSWORD=', HEX(User_password)),
      CONCAT('CONNECT_RETRY=', Connect_retry), CONCAT('RETRY_COUNT=', Retry_count), CONCAT('HEARTBEAT_PERIOD=', Heartbeat),
      CONCAT('SSL=', Enabled_ssl), CONCAT('SSL_VERIFY_SERVER_CERT=', Ssl_verify_server_cert), $key_fields
      CONCAT('SSL_CA=', HEX(Ssl_ca)), CONCAT('SSL_CERT=', HEX(Ssl_cert)), CONCAT('SSL_KEY=', HEX(Ssl_key)))
    FROM mysql.slave_master_info WHERE Channel_name = '';")
}
has_account() { case $fields in USER=[0-9A-Fa-f]*) ;; *) return 1 ;; esac; }
# Opens a new connection to the host $1 and the port $2 as a replica with $fields would. $reply has the error.
log_in_as_replica() {
  # An option file could replace the password.
  set -- --no-defaults --connect-timeout=5 --batch --protocol=tcp -h "$1" -P "$2"
  tls=DISABLED secret=
  case " $fields " in
    *' SSL=1 '*'SSL_VERIFY_SERVER_CERT=1 '*) tls=VERIFY_IDENTITY ;;
    *' SSL=1 '*) tls=REQUIRED ;;
  esac
  for field in $fields; do
    case $tls:$field in
      *:USER=?* | *:PASSWORD=?*) ;;
      DISABLED:*) continue ;;
      *:SSL_CA=?* | *:SSL_CAPATH=?* | *:SSL_CERT=?* | *:SSL_KEY=?*) ;;
      *) continue ;;
    esac
    value=$(sql "SELECT UNHEX('${field#*=}');")
    # The server resolves a relative path in its data directory.
    case $field:$value in SSL_*:[!/]*) value=$(sql 'SELECT @@datadir;')/$value ;; esac
    case $field in
      PASSWORD=*) secret=$value ;;
      *) set -- "$@" "--$(printf %s "${field%%=*}" | tr 'A-Z_' 'a-z-')=$value" ;;
    esac
  done
  case $("$client" --version 2>/dev/null):$tls in
    *MariaDB*:DISABLED) set -- "$@" --skip-ssl ;;
    *MariaDB*:REQUIRED) set -- "$@" --ssl --skip-ssl-verify-server-cert ;;
    *MariaDB*) set -- "$@" --ssl --ssl-verify-server-cert ;;
    *) set -- "$@" "--ssl-mode=$tls" --loose-get-server-public-key ;;
  esac
  reply=$(MYSQL_PWD=$secret "$client" "$@" -e 'SELECT 1' 2>&1)
}
