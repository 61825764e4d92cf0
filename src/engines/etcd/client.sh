# Translates the container's variables for etcdctl.
# Credentials are read inside the container and reach etcdctl through the environment only.
password=$(env_or_file ETCD_ROOT_PASSWORD)
if [ -n "$password" ]; then export ETCDCTL_USER=root ETCDCTL_PASSWORD="$password"; fi
if [ -n "${ETCD_CERT_FILE-}" ]; then
  # The server certificate is issued for the advertised name; the first URL is the member's own.
  export ETCDCTL_CERT="$ETCD_CERT_FILE" ETCDCTL_KEY="${ETCD_KEY_FILE-}" ETCDCTL_CACERT="${ETCD_TRUSTED_CA_FILE-}"
  urls=${ETCD_ADVERTISE_CLIENT_URLS-}
  ETCDCTL_ENDPOINTS=${ETCDCTL_ENDPOINTS:-${urls%%,*}}
  export ETCDCTL_ENDPOINTS
fi
# etcdctl refuses a variable that duplicates one of its flags.
unset ETCDCTL_WRITE_OUT ETCDCTL_COMMAND_TIMEOUT
