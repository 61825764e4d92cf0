# shellcheck shell=bash
# The servers, in a cache that every clone shares. Each group is built when it is first needed, and again only when its files change:
#   core        Kubernetes, etcd and CoreDNS
#   local-path  the provisioner of local volumes
#   storage     the CSI driver for tests, with the sidecars and the snapshot controller of the Kubernetes project
#   kwok        fake nodes
# Their Go modules require the same versions of what they share, so Go compiles that once. `go get` of a newer version in one module
# belongs into the others, too.
SERVERS=(core local-path storage kwok)

# The newest Kubernetes is compiled. All others come from conda-forge: seconds instead of minutes.
KUBERNETES_OLDEST=1.29.4
KUBERNETES_DEFAULT=1.34.3
KUBERNETES_NEWEST=$(sed -n 's|^\tk8s.io/kubernetes v\([0-9.]*\).*|\1|p' "$HERE/modules/core/go.mod")
GO_LDFLAGS="-s -w -X k8s.io/component-base/version.gitVersion=v$KUBERNETES_NEWEST"

# Sets KUBERNETES and BIN. A cluster keeps the version with which it was created.
kubernetes_set() {
  local kept=''
  if [ -f "$STATE/kubernetes" ]; then kept=$(<"$STATE/kubernetes"); fi
  case ${KUBECTL_STATEFUL_KUBERNETES-} in
  '') if command -v micromamba >/dev/null; then KUBERNETES=$KUBERNETES_DEFAULT; else KUBERNETES=$KUBERNETES_NEWEST; fi ;;
  oldest) KUBERNETES=$KUBERNETES_OLDEST ;;
  newest) KUBERNETES=$KUBERNETES_NEWEST ;;
  1.*.*) KUBERNETES=$KUBECTL_STATEFUL_KUBERNETES ;;
  *) die "KUBECTL_STATEFUL_KUBERNETES is '$KUBECTL_STATEFUL_KUBERNETES'; use oldest, newest, or a version of conda-forge such as $KUBERNETES_DEFAULT" ;;
  esac
  KUBERNETES=${kept:-$KUBERNETES}
  BIN=$(bin_dir core)
}
kubernetes_at_least() { local minor=${KUBERNETES#1.} && ((${minor%.*} >= ${1#1.})); } # 1.MINOR
is_fetched() { [ "$1" = core ] && [ "$KUBERNETES" != "$KUBERNETES_NEWEST" ]; } # SERVERS

module_dir() { echo "$HERE/modules/${1/local-path/storage}"; } # SERVERS
bin_dir() { # SERVERS
  if is_fetched "$1"; then
    echo "$CACHE/core-$KUBERNETES"
  else
    echo "$CACHE/$1-$({ find "$(module_dir "$1")" -type f -print0 | LC_ALL=C sort -z | xargs -0 cat && echo "$GO_LDFLAGS"; } | sha256sum | cut -c 1-16)"
  fi
}

build_servers() { # SERVERS...
  local servers
  for servers; do [ -d "$(bin_dir "$servers")" ] || locked binaries build_alone "$servers"; done
}

# Built aside and renamed: an interrupted build leaves nothing that looks finished, and Go's own cache has what was compiled.
build_alone() { # SERVERS
  local started=$SECONDS dir
  dir=$(bin_dir "$1")
  [ ! -d "$dir" ] || return 0
  rm -rf "$dir.partial"
  mkdir -p "$dir.partial"
  if is_fetched "$1"; then fetch_core "$dir.partial"; else compile_programs "$1" "$dir.partial"; fi
  mv -T "$dir.partial" "$dir"
  say "built $1 in $((SECONDS - started))s: $dir"
}

fetch_core() { # DIR
  command -v micromamba >/dev/null || die "Kubernetes $KUBERNETES comes from conda-forge: install micromamba, or set KUBECTL_STATEFUL_KUBERNETES=newest"
  say "fetching Kubernetes $KUBERNETES from conda-forge"
  micromamba create -y -q -p "$1/conda" -c conda-forge --override-channels kubernetes-{server,node,client}="$KUBERNETES" etcd=3.4.16 coredns=1.8.4
  mv "$1"/conda/bin/* "$1"
  rm -rf "$1/conda"
}

compile_programs() { # SERVERS DIR
  local go expected='a few minutes' flags=-dwarf=false programs=tool
  go=$(go_command)
  [ "$1" != core ] || expected='10 minutes'
  [ "$1" != local-path ] || programs=./local-path
  # The storage programs are mostly idle, and compile faster without optimization. But if `core` is compiled, they reuse its packages.
  if [[ $(module_dir "$1") == */storage ]] && is_fetched core; then flags+=' -N -l'; fi
  say "building $1: $expected on 2 cores the first time, seconds when Go has compiled it before"
  # The compiler is many short processes: without garbage collection they take a seventh less time, where memory allows.
  (cd "$(module_dir "$1")" && GOWORK=off CGO_ENABLED=0 GOGC=off GOMEMLIMIT=1GiB GOFLAGS='-mod=readonly -buildvcs=false' \
    "$go" build -v -gcflags="all=$flags" -ldflags="$GO_LDFLAGS" -o "$2/" "$programs" 2>&1) | build_progress
  [ "$1" != core ] || mv "$2/server" "$2/etcd" # Go names a program after the last part of its path
}

# `go build -v` prints each package that it compiles: 2500 for Kubernetes.
build_progress() {
  local line packages=0
  while read -r line; do
    case $line in
    'go: downloading '*) ;;
    *[:\ ]*) say "$line" ;;
    *) ((++packages % 250)) || say "  $packages packages compiled" ;;
    esac
  done
}

# The go command: the machine's own, or, when that is too old for the modules, the toolchain as the module proxy serves it. Any Go
# can fetch that, even the 1.19 of Debian 12, which knows nothing yet of GOTOOLCHAIN.
go_command() {
  local wanted have dir
  command -v go >/dev/null || die "Go is missing: run 'cluster packages', or apt-get install golang-go"
  wanted=$(awk '$1 == "go" && $2 > m {m = $2} END {print m}' "$HERE"/modules/*/go.mod)
  have=$(go env GOVERSION)
  if [ "$(printf '%s\n' "$wanted" "${have#go}" | sort -V | head -n 1)" = "$wanted" ]; then
    command -v go
    return
  fi
  dir=$CACHE/go-$wanted
  if [ ! -d "$dir" ]; then
    say "fetching Go $wanted, for the modules need it and this is ${have#go}" >&2
    go_fetch "$wanted" "$dir"
  fi
  echo "$dir/bin/go"
}
go_fetch() { # VERSION DIR
  local source
  source=$(cd / && GOFLAGS=-modcacherw go mod download -json "golang.org/toolchain@v0.0.1-go$1.linux-$(go env GOARCH)" | sed -n 's/.*"Dir": "\(.*\)".*/\1/p')
  [ -d "$source" ] || die "the Go module proxy did not give Go $1"
  rm -rf "$2.partial"
  mkdir -p "$CACHE"
  cp -r "$source" "$2.partial"
  chmod -R u+w,+X "$2.partial"
  chmod +x "$2.partial"/bin/* "$2.partial"/pkg/tool/*/* # a module's files carry no execute bit
  mv -T "$2.partial" "$2"
}
