# shellcheck shell=bash
# Paths and addresses of a cluster. All of them are derived from its name and a small index.

CACHE=${XDG_CACHE_HOME:-$HOME/.cache}/kubectl-stateful
CLUSTERS=${KUBECTL_STATEFUL_CLUSTERS:-/var/tmp/kubectl-stateful-clusters}
MAX_NODES=99

say() { printf '%s\n' "$*"; }
die() {
  printf 'cluster: %s\n' "$*" >&2
  exit 1
}
number() {
  [[ ${1-} =~ ^[0-9]+$ ]] || die "not a number: '${1-}'"
  echo "$((10#$1))"
}

name_set() {
  [[ $1 =~ ^[a-z][a-z0-9-]{0,30}$ ]] || die "a name has at most 31 lower-case letters, digits and dashes: '$1'"
  NAME=$1
  STATE=$CLUSTERS/$NAME
  GROUPS_DIR=$GROUPS_ROOT/$NAME
  if [ -f "$STATE/index" ]; then addresses_set "$(<"$STATE/index")"; fi
  kubernetes_set
}

# Each cluster has its own 10.X.0.0/16 and loopback address 127.X.0.1, so all clusters can use the same ports:
#   10.X.0.1 the host's side of the bridge (API server, DNS), 10.X.0.N+10 node N,
#   10.X.64.0/18 services, 10.X.N+128.0/24 the pods of node N; 127.X.0.1 for the control plane only
addresses_set() {
  local net=$((100 + $1))
  NETWORK=10.$net.0.0/16
  HOST=10.$net.0.1
  LOOPBACK=127.$net.0.1
  SERVICES=10.$net.64.0/18
  SERVICE_API=10.$net.64.1
  PODS=10.$net.128.0/17
  BRIDGE=ks$1
}
node_ip() { echo "${HOST%.1}.$((10 + $1))"; }
node_pods() { echo "${HOST%.0.1}.$((128 + $1)).0/24"; }
node_netns() { echo "$NAME-node-$1"; }
node_veth() { echo "$BRIDGE-n$1"; }
node_dir() { echo "$STATE/node-$1"; }
kubeconfig_path() { echo "$STATE/kubeconfig"; }
kubectl() { "$BIN/kubectl" --kubeconfig "$(kubeconfig_path)" "$@"; }

# The index is chosen once, and kept as long as the state directory exists.
state_create() {
  if [ ! -f "$STATE/index" ]; then
    [ -z "$(processes_in "$GROUPS_DIR")" ] || die "a cluster named $NAME is already running, with its state in another directory"
    mkdir -p "$STATE"
    locked .index index_take
    addresses_set "$(<"$STATE/index")"
    echo "$KUBERNETES" >"$STATE/kubernetes"
  fi
}
index_take() {
  local index=0
  if [ "$NAME" != stateful ]; then
    index=1
    while grep -qsx "$index" "$CLUSTERS"/*/index || [ -n "$(ip route show root "10.$((100 + index)).0.0/16")" ]; do
      index=$((index + 1))
      ((index < 100)) || die "no free network among 10.100.0.0/16 to 10.199.0.0/16"
    done
  fi
  echo "$index" >"$STATE/index"
}

# Runs one command at a time for each lock name. Services close descriptor 9: otherwise they would keep the lock.
locked() {
  local lock=$1
  shift
  mkdir -p "$CACHE/locks"
  (
    flock -n 9 || {
      say "waiting for another run that has locked $lock" >&2
      flock -w 1800 9 || die "timed out after 1800s waiting for the lock $CACHE/locks/$lock"
    }
    "$@"
  ) 9>"$CACHE/locks/$lock"
}
