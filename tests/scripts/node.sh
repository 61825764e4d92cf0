# shellcheck shell=bash
# A node in its own namespaces: a network for pods, and memory for volumes. It exits with all its pods when its standard input is closed.
set -eu
mount -t tmpfs node /mnt
mkdir /mnt/pods /mnt/volumes
mkdir -m 777 /mnt/shared
printf '%s\n' "127.0.0.1 localhost" "$@" >/mnt/hosts
ip link add name pods type bridge
ip link set pods up
echo ready
cat >/dev/null
exit
