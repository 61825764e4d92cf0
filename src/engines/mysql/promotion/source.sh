# Turns $received, the output of `credentials.sh`, into $options and $start for `replicate_from`.
parse_source_options() {
  if [ -z "$received" ]; then failed "no replication credentials received"; fi
  require_received 'A-Za-z0-9_=. '
  # The server quotes the texts.
  options="''" start=$gtid
  for field in $received; do
    name=${field%%=*} value=${field#*=}
    case $name:$value in
      *:*[!0-9A-Fa-f.]*) failed "the replication option $name has an invalid value" ;;
      USER:* | PASSWORD:* | SSL_CA:?* | SSL_CAPATH:?* | SSL_CERT:?* | SSL_CIPHER:?* | SSL_KEY:?* | PUBLIC_KEY_PATH:?*)
        options="$options, ', ${option_prefix}_$name = ', QUOTE(UNHEX('$value'))" ;;
      *:) ;;
      LOG_FILE:*) start=$(sql "SELECT CONCAT('${option_prefix}_LOG_POS = 4, ${option_prefix}_LOG_FILE = ', QUOTE(UNHEX('$value')));") ;;
      CONNECT_RETRY:* | RETRY_COUNT:* | HEARTBEAT_PERIOD:* | SSL:* | SSL_VERIFY_SERVER_CERT:*) options="$options, ', ${option_prefix}_$name = $value'" ;;
      GET_PUBLIC_KEY:*) options="$options, ', $public_key = $value'" ;;
      *) failed "$name is not a replication option" ;;
    esac
  done
  options=$(sql "SELECT CONCAT($options);")
}
# Starts to replicate from the host $1 and the port $2.
replicate_from() {
  # QUOTE escapes with backslashes, which a mode can disable.
  set_source="SET SESSION sql_mode = ''; $change_source ${option_prefix}_HOST = '$1', $port = $2$options, $start"
  # The applier must not inherit the read-only default of `fence`.
  is_fenced=$(has_read_only_default)
  if [ -n "$is_fenced" ]; then
    sql "$set_source; SET GLOBAL TRANSACTION READ WRITE; $start_replica; SET GLOBAL TRANSACTION READ ONLY;"
    end_earlier_sessions
  else
    sql "$set_source; $start_replica;"
  fi
}
