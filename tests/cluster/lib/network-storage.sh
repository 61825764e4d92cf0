# shellcheck shell=bash
# Volumes that can be attached to any node, one at a time: our own CSI driver (modules/storage), with the usual sidecars.
# A volume is a directory or an image file of the host, below the directory that is /srv on the nodes.

network_storage() { echo "$STATE/network"; }
network_storage_wanted() { [ -d "$(network_storage)" ]; }

# Nodes see the directory only if it was there when they started.
network_storage_create() {
  network_storage_wanted || ! running || die "$NAME runs without network storage: run 'cluster --name $NAME down' first"
  build_servers storage
  mkdir -p "$(network_storage)"
  cp --remove-destination "$(bin_dir storage)/network-storage" "$(network_storage)/driver"
}

network_storage_start() {
  local program
  kubectl apply -f "$HERE/network-storage.yaml" >/dev/null
  service control-plane/network-storage "$(network_storage)/driver" controller --state "$(network_storage)" --groups "$GROUPS_DIR" \
    --socket "$STATE/network-storage.sock"
  for program in csi-provisioner csi-attacher csi-resizer; do sidecar_start "$program"; done
}
# The timeout allows StorageClasses that delay attaching by minutes.
sidecar_start() { storage_controller_start "$1" --csi-address="$STATE/network-storage.sock" --timeout=5m; } # PROGRAM
# The default back-off would grow to 5 minutes.
storage_controller_start() { # PROGRAM FLAG...
  service "control-plane/$1" "${RESTARTED[@]}" "$(bin_dir storage)/$1" --kubeconfig="$(kubeconfig_path)" \
    --retry-interval-start=200ms --retry-interval-max=5s "${@:2}"
}

snapshots_start() {
  local client
  if ! running || ! network_storage_wanted; then die "$NAME does not run with network storage: see 'up --network-storage'"; fi
  client=$("$(go_command)" -C "$HERE/modules/storage" mod download -json github.com/kubernetes-csi/external-snapshotter/client/v8 |
    sed -n 's/.*"Dir": "\(.*\)".*/\1/p')
  kubectl apply --server-side -k "$client/config/crd" >/dev/null
  wait_for 60 "the CRDs of snapshots" control-plane/apiserver kubectl apply -f "$HERE/snapshots.yaml"
  storage_controller_start snapshot-controller
  sidecar_start csi-snapshotter
}

# The configuration of a node for the driver. 16 volumes are a typical limit of cloud instances.
network_storage_node() { # N
  local dir
  dir=$(network_storage)/nodes/node-$1
  mkdir -p "$dir"
  zone "$1" >"$dir/zone"
  [ -f "$dir/limit" ] || echo 16 >"$dir/limit"
}

# Before the kubelet, which would find the old socket.
network_storage_node_start() { # N ENTER...
  service "node-$1/network-storage" "${@:2}" /srv/driver node --state /srv --name "node-$1" \
    --socket /var/lib/kubelet/plugins_registry/network-storage.sock
}
network_storage_ready() { grep -q ' registered$' "$STATE/log/node-$1/network-storage.log"; } # N
network_volumes_ready() {
  wait_for 90 "network volumes to be made" control-plane/csi-provisioner grep -q 'Started provisioner controller' "$STATE/log/control-plane/csi-provisioner.log"
  wait_for 90 "network volumes to be attached" control-plane/csi-attacher grep -q 'Starting CSI attacher' "$STATE/log/control-plane/csi-attacher.log"
}

node_limit() { # N COUNT
  local file
  file=$(network_storage)/nodes/node-$1/limit
  [ -f "$file" ] || die "node-$1 does not exist"
  echo "$2" >"$file.new"
  mv "$file.new" "$file"
}

volumes() {
  network_storage_wanted || die "$NAME has no network storage: see 'up --network-storage'"
  "$(network_storage)/driver" list --state "$(network_storage)" --groups "$GROUPS_DIR"
}
