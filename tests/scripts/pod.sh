# shellcheck shell=bash
# A pod with one container, whose process is restarted when it exits, unless /held exists. /server contains its process ID. The pod exits
# when its standard input is closed.
# $1 name, $2 address, $3 root file system of its image, $4 root file system of BusyBox, $5 volume, $6 mount path of the volume,
# $7 process ID of the node; then the command of the container.
set -eu
name=$1 address=$2 image=$3 busybox=$4 volume=/mnt/volumes/$5 path=$6 node=$7
shift 7
hostname "$name"
# The interface of the previous pod of this name may still exist.
nsenter --net="/proc/$node/ns/net" ip link delete "$name" 2>/dev/null || true
ip link add name eth0 type veth peer name "$name" netns "$node"
nsenter --net="/proc/$node/ns/net" ip link set "$name" master pods up
# With a new MAC address, the other pods would reach this one only after their ARP entries expire.
ip link set eth0 address "$(printf '02:00:00:00:00:%02x' "${address##*.}")"
ip address add "$address/24" dev eth0
ip link set lo up
ip link set eth0 up

pod_dir=$(mktemp -d /mnt/pods/XXXXXX)
mkdir -p "$pod_dir/changes" "$pod_dir/work" "$pod_dir/root" "$volume"
mount -t overlay -o "lowerdir=$image,upperdir=$pod_dir/changes,workdir=$pod_dir/work" overlay "$pod_dir/root"
cd "$pod_dir/root"
mkdir -p ".$path" busybox host
touch etc/hosts
mount --bind "$volume" ".$path"
# Like a real helper pod, this one has no volume that the members share.
if [ "$name" != helper ]; then
  mkdir shared
  mount --bind /mnt/shared shared
else
  # As the kubelet does for `fsGroup: 999` at each mount. No entrypoint reverts that in a helper pod.
  chgrp -hR 999 "$volume"
  chmod -R ug+rwX "$volume"
  find "$volume" -type d -exec chmod g+s {} +
fi
mount --bind "$busybox" busybox
mount --bind /mnt/hosts etc/hosts
mount -t tmpfs -o mode=755 dev dev
for device in null zero full random urandom; do
  touch "dev/$device"
  mount --bind "/dev/$device" "dev/$device"
done
ln -s /proc/self/fd dev/fd
mkdir -m 1777 dev/shm
pivot_root . host

# shellcheck disable=SC2016 # expanded by the shell in the new process namespace
exec unshare --pid --fork --kill-child bash -euc '
  /busybox/bin/mount -t proc proc /proc
  /busybox/bin/umount -l /host
  while :; do
    while [ -e /held ]; do sleep 0.1; done
    "$@" </dev/null >>/log 2>&1 &
    echo $! >/server
    wait $! || true
    sleep 0.1
  done &
  echo ready
  cat >/dev/null
  exit
' pod "$@"
