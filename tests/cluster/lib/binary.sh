# shellcheck shell=bash
# The servers, built from their pinned Go modules into a cache that every clone shares. A module is built when it is first needed, and
# again only when its own files change:
#   core     Kubernetes, etcd and CoreDNS
#   storage  the provisioner of local volumes; the CSI driver for tests, with the sidecars and the snapshot controller of the Kubernetes project
#   kwok     fake nodes
# All of them require the same versions of what they share, so Go compiles that once. `go get` of a newer version in one module belongs
# into the others, too.
MODULES=(core storage kwok)

KUBERNETES=$(grep -om 1 'k8s.io/kubernetes v[0-9.]*' "$HERE/modules/core/go.mod" | cut -d ' ' -f 2)
GO_LDFLAGS="-s -w -X k8s.io/component-base/version.gitVersion=$KUBERNETES"

bin_dir() { # MODULE
  echo "$CACHE/$1-$({ find "$HERE/modules/$1" -type f -print0 | LC_ALL=C sort -z | xargs -0 cat && echo "$GO_LDFLAGS"; } | sha256sum | cut -c 1-16)"
}
BIN=$(bin_dir core)

build_modules() { # MODULE...
  local module
  for module; do [ -d "$(bin_dir "$module")" ] || locked binaries build_module "$module"; done
}

# Built aside and renamed: an interrupted build leaves nothing that looks finished, and Go's own cache has what was compiled.
build_module() { # MODULE
  local started=$SECONDS dir
  dir=$(bin_dir "$1")
  [ ! -d "$dir" ] || return 0
  rm -rf "$dir.partial"
  mkdir -p "$dir.partial"
  if [ -f "$HERE/modules/$1/conda-forge" ] && command -v micromamba >/dev/null; then
    fetch_programs "$1" "$dir.partial"
  else
    compile_programs "$1" "$dir.partial"
  fi
  mv -T "$dir.partial" "$dir"
  say "built $1 in $((SECONDS - started))s: $dir"
}

# conda-forge has the programs of `core`, though not their latest versions: seconds instead of minutes.
fetch_programs() { # MODULE DIR
  say "fetching $1 from conda-forge"
  micromamba create -y -q -p "$2/conda" -c conda-forge --override-channels --file "$HERE/modules/$1/conda-forge"
  mv "$2"/conda/bin/* "$2"
  rm -rf "$2/conda"
}

compile_programs() { # MODULE DIR
  local go expected='5 minutes' flags=-dwarf=false
  go=$(go_command)
  [ "$1" != core ] || expected='10 minutes'
  # The storage programs are mostly idle, and compile faster without optimization. But if `core` is compiled, they reuse its packages.
  if [ "$1" = storage ] && command -v micromamba >/dev/null; then flags+=' -N -l'; fi
  say "building $1: about $expected on 2 cores the first time, seconds when Go has compiled it before"
  # The compiler is many short processes: without garbage collection they take a seventh less time, where memory allows.
  (cd "$HERE/modules/$1" && GOWORK=off CGO_ENABLED=0 GOGC=off GOMEMLIMIT=1GiB GOFLAGS='-mod=readonly -buildvcs=false' \
    "$go" build -v -gcflags="all=$flags" -ldflags="$GO_LDFLAGS" -o "$2/" tool 2>&1) | build_progress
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
