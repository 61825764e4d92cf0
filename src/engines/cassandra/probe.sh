# Runs `nodetool $subcommand` and prints its output, then `end`. Read-only.
subcommand=$1

configuration() {
  for candidate in "${CASSANDRA_CONF-}" "${CASSANDRA_HOME-}/conf" /etc/cassandra /opt/cassandra/conf \
    /opt/bitnami/cassandra/conf /opt/dse/resources/cassandra/conf; do
    if [ -r "$candidate/cassandra.yaml" ]; then printf %s "$candidate/cassandra.yaml"; return; fi
  done
}
# Prints the authenticator class: after its key, or on the `class_name` line below it.
authenticator() {
  below=
  while read -r line; do
    case "$below$line" in
      authenticator:*) class=${line#authenticator:} ;;
      below:class_name*) class=${line#*:} ;;
      *) continue ;;
    esac
    # shellcheck disable=SC2086 # split into words
    set -- $class
    case "${1-}" in '' | '#'*) below=below: ;; *) printf 'authenticator %s\n' "$1"; return ;; esac
  done <"$1"
  echo 'authenticator default'
}
# Prints the configured seeds, unparsed.
seeds() {
  while read -r line; do
    case "$line" in
      '#'*) ;;
      seeds:* | *[!a-z_]seeds:*) printf 'seeds %s\n' "${line#*seeds:}"; return ;;
    esac
  done <"$1"
}

# Prints the number of client connections, read from the kernel: nodetool would start another JVM for it.
connections() {
  native=
  if [ -n "$1" ]; then
    while read -r key value _; do if [ "$key" = native_transport_port: ]; then native=$value; fi; done <"$1"
  fi
  local_end=$(printf ':%04X' "${native:-9042}")
  [ -r /proc/net/tcp ] || return 0
  number=0
  for table in /proc/net/tcp /proc/net/tcp6; do
    [ -r "$table" ] || continue
    while read -r _ local_address _ state _; do
      case "$local_address $state" in *"$local_end 01") number=$((number + 1)) ;; esac
    done <"$table"
  done
  echo "connections $number"
}
# Runs the subcommand. The nodes have different schema versions for a moment after each change, so that answer is asked for again.
query() {
  if [ "$subcommand" != describecluster ]; then run_nodetool "$subcommand"; return; fi
  for _ in 1 2 3; do
    description=$(run_nodetool describecluster)
    code=$?
    versions=$(printf '%s\n' "$description" | lines_like '*-????-????-????-????????????: *' | wc -l)
    if [ "$code" != 0 ] || [ "$versions" -le 1 ]; then break; fi
  done
  printf '%s\n' "$description"
  return "$code"
}
if [ "$subcommand" = info ]; then
  file=$(configuration)
  if [ -n "$file" ]; then authenticator "$file"; seeds "$file"; fi
  connections "$file"
fi
# The JVM prints its options on stderr; these lines are not errors.
{ stderr=$(query 2>&1 >&3 3>&-); } 3>&1
code=$?
if [ "$code" -eq 0 ]; then echo end; fi
case $code$stderr in [!0]*'Credentials required'*) no_credentials "JMX requires a login" ;; esac
printf '%s\n' "$stderr" | while read -r line; do
  case "$line" in '' | 'Picked up '* | 'NOTE: Picked up '*) ;; *) printf '%s\n' "$line" >&2 ;; esac
done
case $code$stderr in [!0]*'Authentication failed'*) login_rejected "JMX has rejected the login" ;; esac
exit "$code"
