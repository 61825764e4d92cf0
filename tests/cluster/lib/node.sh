# shellcheck shell=bash
# A node has its own network namespace, and a mount namespace with its own /run, /var/lib and /var/log. So it uses the usual paths
# (/var/lib/kubelet, /run/containerd), cannot access the volumes of other nodes, and all its mounts end with it.

nodes_start() { # COUNT
  local n
  for n in $(seq "$1"); do node_start "$n"; done
}
nodes_ready() { # COUNT
  local n
  for n in $(seq "$1"); do
    wait_for 180 "node-$n to be Ready" "node-$n/kubelet" node_ready "$n"
    if network_storage_wanted; then wait_for 90 "node-$n to know its network storage" "node-$n/network-storage" network_storage_ready "$n"; fi
  done
}
# Also queries the kubelet: the status in the API may be older than a restart.
node_ready() { # N
  api "/api/v1/nodes/node-$1/proxy/healthz" && kubectl wait --for=condition=Ready "node/node-$1" --timeout=5s
}

node_start() { # N
  local n=$1 dir
  [ -f "$STATE/index" ] || die "$NAME is down"
  dir=$(node_dir "$n")
  node_network "$n"
  mkdir -p "$dir"/{lib,log}
  store_attach "$dir/lib/containerd"
  node_configure "$n" "$dir/lib/node"
  if network_storage_wanted; then network_storage_node "$n"; fi
  # nsenter, not "ip netns exec": the latter remounts /sys and hides the control groups
  service "node-$n/containerd" nsenter --net="/run/netns/$(node_netns "$n")" unshare --mount "$HERE/lib/node-root" "$dir" "$BIN" \
    containerd --config /var/lib/node/containerd.toml
  wait_for 90 "containerd of node-$n" "node-$n/containerd" node_run "$n" ctr version
  store_update "$n"
  local enter=(nsenter --target "$(node_pid "$n")" --mount --net)
  groups_make "node-$n/pods" # required by the kubelet
  if network_storage_wanted; then network_storage_node_start "$n" "${enter[@]}"; fi
  service "node-$n/kubelet" "${enter[@]}" "${RESTARTED[@]}" /opt/kubelet --kubeconfig=/var/lib/node/kubeconfig --config=/var/lib/node/kubelet.yaml \
    --housekeeping-interval=60s --cert-dir=/var/lib/node/pki --hostname-override="node-$n" --node-ip="$(node_ip "$n")" \
    --node-labels="topology.kubernetes.io/region=local,topology.kubernetes.io/zone=$(zone "$n")"
  service "node-$n/kube-proxy" "${enter[@]}" /opt/kube-proxy --config=/var/lib/node/proxy.yaml
}
zone() { local zones=(a b c); echo "${zones[($1 - 1) % 3]}"; }

# The containers continue, as on a node without network connection; it is NotReady after 10 s.
node_stop() { kill_groups "$GROUPS_DIR/node-$1/kubelet" "$GROUPS_DIR/node-$1/kube-proxy"; }
# Control groups do not survive a power loss. The next kubelet would wait 6 s for the container of each one.
node_kill() {
  kill_groups "$GROUPS_DIR/node-$1"
  groups_remove "$NAME/node-$1/pods"
}

# The namespaces of the node are those of its containerd.
node_pid() { # N
  processes_in "$GROUPS_DIR/node-$1/containerd" | head -n 1 | grep .
}
nodes_running() {
  local group
  for group in "$GROUPS_DIR"/node-*/containerd; do
    if [ -n "$(processes_in "$group")" ]; then group=${group%/containerd} && echo "${group##*/node-}"; fi
  done
}
node_run() { # N COMMAND...
  local pid
  pid=$(node_pid "$1") || return 1
  nsenter --target "$pid" --mount --net "${@:2}"
}

node_network() { # N
  local n=$1 netns veth ip peer
  netns=$(node_netns "$n") veth=$(node_veth "$n") ip=$(node_ip "$n")
  if [ ! -e "/run/netns/$netns" ]; then
    ip netns add "$netns"
    ip link add "$veth" type veth peer name eth0 netns "$netns"
    ip link set "$veth" master "$BRIDGE" up
    ip -n "$netns" addr add "$ip/24" dev eth0
    ip -n "$netns" link set eth0 up
    ip -n "$netns" link set lo up
    ip -n "$netns" route add default via "$HOST"
    nsenter --net="/run/netns/$netns" sysctl -qw net.ipv4.ip_forward=1
  fi
  ip route replace "$(node_pods "$n")" via "$ip"
  for peer in $(ip netns list | sed -nE "s/^$NAME-node-([0-9]+)( .*)?$/\1/p"); do
    [ "$peer" = "$n" ] && continue
    ip -n "$netns" route replace "$(node_pods "$peer")" via "$(node_ip "$peer")"
    ip -n "$NAME-node-$peer" route replace "$(node_pods "$n")" via "$ip"
  done
}

node_configure() { # N DIR
  local n=$1 dir=$2
  mkdir -p "$dir/cni"
  kubeconfig_write "$dir/kubeconfig"
  cp "$STATE"/pki/{ca.crt,apiserver.crt,apiserver.key} "$dir"
  cat >"$dir/cni/10-bridge.conflist" <<Y
{"cniVersion": "1.0.0", "name": "pods", "plugins": [
  {"type": "bridge", "bridge": "cni0", "isGateway": true, "hairpinMode": true,
   "ipam": {"type": "host-local", "ranges": [[{"subnet": "$(node_pods "$n")"}]], "routes": [{"dst": "0.0.0.0/0"}]}}]}
Y
  # All registries are a closed port of this node: pulling a missing image fails at once, without network access.
  mkdir -p "$dir/registries/_default"
  echo 'server = "http://127.0.0.1:9"' >"$dir/registries/_default/hosts.toml"
  # restrict_oom_score_adj: without CAP_SYS_RESOURCE runc cannot lower oom_score_adj and dies with "can't get final child's PID".
  cat >"$dir/containerd.toml" <<'Y'
version = 2
[plugins."io.containerd.grpc.v1.cri"]
  restrict_oom_score_adj = true
  sandbox_image = "docker.io/local/pause:1"
  # crun needs a fraction of the CPU time of runc for each exec and probe.
  [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
    runtime_type = "io.containerd.runc.v2"
    options = {BinaryName = "crun"}
  [plugins."io.containerd.grpc.v1.cri".registry]
    config_path = "/var/lib/node/registries"
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
    conf_dir = "/var/lib/node/cni"
Y
  # cgroupsPerQOS: its hierarchy needs CPU weights and limits that a cgroup v1 or hybrid machine may not give; cgroupRoot keeps
  # the containers below the cluster's own group all the same.
  cat >"$dir/kubelet.yaml" <<Y
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: false}, x509: {clientCAFile: /var/lib/node/ca.crt}, webhook: {enabled: true}}
authorization: {mode: Webhook}
# Each exec opens a connection, and the kubelet's own certificate would have an RSA key, which signs slowly.
tlsCertFile: /var/lib/node/apiserver.crt
tlsPrivateKeyFile: /var/lib/node/apiserver.key
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
cgroupRoot: /kubectl-stateful/$NAME/node-$n/pods
cgroupsPerQOS: true
enforceNodeAllocatable: []
failCgroupV1: false
failSwapOn: false
oomScoreAdj: 0
clusterDNS: [$HOST]
clusterDomain: cluster.local
resolvConf: /dev/null
nodeStatusUpdateFrequency: 5s # a volume is mounted only after the status lists it
# Periodic work that no test needs.
containerLogMonitorInterval: 1h
nodeStatusReportFrequency: 1h
evictionHard: {}
# Shorter than any cluster in production has them, so that tests wait less: for a dead node to be noticed, for a container to be
# restarted, for a volume to be measured, for a file system to be expanded.
nodeLeaseDurationSeconds: 12
volumeStatsAggPeriod: 10s
syncFrequency: 15s
imageGCHighThresholdPercent: 100
Y
  # An older kubelet refuses the feature gate, and waits 10 s and more before it restarts a container again.
  if kubernetes_at_least 1.32 && [ -z "${KUBECTL_STATEFUL_DEFAULT_PERIODS-}" ]; then
    cat >>"$dir/kubelet.yaml" <<Y
featureGates: {KubeletCrashLoopBackOffMax: true} # on by default since Kubernetes 1.35
crashLoopBackOff: {maxContainerRestartPeriod: 1s}
Y
  fi
  cat >"$dir/proxy.yaml" <<Y
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: iptables # one process per change; nftables needs three
iptables: {syncPeriod: 1h}
hostnameOverride: node-$n
clientConnection: {kubeconfig: /var/lib/node/kubeconfig}
clusterCIDR: $PODS
conntrack: {maxPerCore: 0, min: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s}
Y
}
