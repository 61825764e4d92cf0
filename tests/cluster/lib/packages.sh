# shellcheck shell=bash
# The requirements of the machine, with one message that lists what is missing.

# command=package
NEEDED=(containerd=containerd crun=crun /usr/lib/cni/bridge=containernetworking-plugins busybox=busybox-static ip=iproute2 nft=nftables
  iptables=iptables
  conntrack=conntrack curl=curl openssl=openssl python3=python3 mmdebstrap=mmdebstrap nsenter=util-linux flock=util-linux sysctl=procps
  mkfs.xfs=xfsprogs cc=gcc)
# For images with a pom.xml: their servers run on Java.
NEEDED_JAVA=(mvn=maven javac=default-jdk-headless)

check_root() { [ "$(id -u)" = 0 ] || die "root is required to create network namespaces, mounts and control groups"; }

check_machine() {
  local caps
  check_root
  caps=$((16#$(awk '/^CapEff/ {print $2}' /proc/self/status)))
  ((caps >> 21 & 1)) || die "the capability CAP_SYS_ADMIN is required: a container without it cannot run a cluster"
  ((caps >> 12 & 1)) || die "the capability CAP_NET_ADMIN is required: a container without it cannot run a cluster"
  check_commands packages "${NEEDED[@]}"
}
check_commands() { # VERB COMMAND=PACKAGE...
  local missing
  missing=$(packages_missing "${@:2}" | xargs)
  [ -z "$missing" ] || die "missing packages: run 'cluster $1', or apt-get install $missing"
}
packages_missing() { # COMMAND=PACKAGE...
  local item
  for item; do command -v "${item%=*}" >/dev/null || echo "${item#*=}"; done
}

packages_install() { # COMMAND=PACKAGE...
  local packages
  mapfile -t packages < <(packages_missing "$@" go=golang-go)
  [ ${#packages[@]} -gt 0 ] || return 0
  check_root
  apt-get update -q
  DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends "${packages[@]}" debian-archive-keyring
}
