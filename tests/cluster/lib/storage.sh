# shellcheck shell=bash
# Local volumes: directories below /var/lib/volumes of their node, made by our own provisioner (modules/storage).

storage_start() {
  kubectl apply -f "$HERE/storage.yaml" >/dev/null
  service control-plane/local-path "$(bin_dir local-path)/local-path" --kubeconfig "$(kubeconfig_path)" --state "$STATE" --groups "$GROUPS_DIR"
}
