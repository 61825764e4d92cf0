# Finds how the server of this container is reached, from its arguments and its configuration file. Sets $port, $key_file, and if it requires TLS
# $tls_flags for a shell, and $tls_query for a connection string. Its certificate need not name the loopback address.
port=${MONGODB_PORT_NUMBER:-27017} tls_flags='' tls_query=''
tls_mode='' tls_authority='' tls_certificate='' tls_member_certificate='' configuration=''
# The MongoDB Community Operator has it here.
key_file=/var/lib/mongodb-mms-automation/authentication/keyfile
take_option() { # NAME VALUE
  case $1 in
    --port | port:) case $2 in '' | *[!0-9]*) ;; *) port=$2 ;; esac ;;
    --tlsMode | --sslMode) tls_mode=$2 ;;
    mode:) case $2 in *TLS | *SSL) tls_mode=$2 ;; esac ;;
    --tlsCAFile | --sslCAFile | CAFile:) tls_authority=$2 ;;
    --tlsCertificateKeyFile | --sslPEMKeyFile | certificateKeyFile: | PEMKeyFile:) tls_certificate=$2 ;;
    --tlsClusterFile | --sslClusterFile | clusterFile:) tls_member_certificate=$2 ;;
    --keyFile | keyFile:) key_file=$2 ;;
    --config | -f) configuration=$2 ;;
  esac
}
take_arguments() {
  previous=
  for word in $server_arguments; do
    case $word in
      --*=*) take_option "${word%%=*}" "${word#*=}" ;;
      *) take_option "$previous" "$word" ;;
    esac
    previous=$word
  done
}
server_arguments=
for process in /proc/[0-9]*; do
  if read -r program <"$process/comm" && [ "$program" = mongod ]; then server_arguments=$(tr '\0' ' ' <"$process/cmdline") || true; fi
done 2>/dev/null
take_arguments
if [ -r "$configuration" ]; then
  while read -r key value _ || [ -n "$key" ]; do
    value=${value#[\"\']} && take_option "$key" "${value%[\"\']}"
  done <"$configuration"
  take_arguments # they override the file
fi
# Before 4.2, the shell knows only the old names.
case $tls_mode in
  requireTLS) tls_flags=--tls certificate_flag=--tlsCertificateKeyFile ;;
  requireSSL) tls_flags=--ssl certificate_flag=--sslPEMKeyFile ;;
esac
if [ -n "$tls_flags" ]; then
  tls_prefix=$tls_flags tls_certificate=${tls_member_certificate:-$tls_certificate}
  if [ -n "$tls_authority" ]; then
    # With an authority, the server asks its clients for a certificate. It presents this one to the other members.
    tls_flags="$tls_flags ${tls_prefix}AllowInvalidHostnames ${tls_prefix}CAFile $tls_authority $certificate_flag $tls_certificate"
    tls_query="tls=true&tlsAllowInvalidHostnames=true&tlsCAFile=$tls_authority&tlsCertificateKeyFile=$tls_certificate"
  else
    tls_flags="$tls_flags ${tls_prefix}AllowInvalidCertificates"
    tls_query='tls=true&tlsAllowInvalidCertificates=true'
  fi
fi
