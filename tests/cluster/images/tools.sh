# shellcheck shell=bash
# What recipes build with.

# debian OUTPUT SUITE PACKAGES MMDEBSTRAP-OPTION...: a small Debian. Its essential packages, and those in $base_packages, are installed once for
# all images that share them. Hooks run as if it were built in one go.
debian() {
  local output=$1 suite=$2 packages=$3 base
  shift 3
  base=$IMAGES/base-$suite-$({ echo "${base_packages-}" && cat "${BASH_SOURCE[0]}"; } | sha256sum | cut -c 1-16).tar
  locked "${base##*/}" debian_base "$base" "$suite"
  bootstrap "$output" "$suite" --variant=custom --setup-hook="tar -C \"\$1\" -xf '$base' --numeric-owner --exclude=./dev --exclude=./etc/apt --exclude=./etc/dpkg/dpkg.cfg.d" \
    --customize-hook="APT_CONFIG=\$MMDEBSTRAP_APT_CONFIG apt-get -qq -o DPkg::Chroot-Directory=\"\$1\" install ${packages//,/ } >/dev/null" "$@"
}
debian_base() { # OUTPUT SUITE
  # An old one may not fit the packages on the mirror.
  find "$IMAGES" -name 'base-*.tar' -mtime +0 -delete
  [ ! -f "$1" ] || return 0
  # shellcheck disable=SC2016 # $1 is for the hook's shell; Java's package links manuals, wanted or not
  bootstrap "$1.partial" "$2" --format=tar --variant=essential ${base_packages:+--include="$base_packages"} --essential-hook='mkdir -p "$1/usr/share/man/man1"'
  mv "$1.partial" "$1"
}

# bootstrap OUTPUT SUITE MMDEBSTRAP-OPTION...: from whichever mirror this machine's apt uses. The index of sid has often expired there.
bootstrap() {
  local output=$1 suite=$2 mirror
  shift 2
  if [ "$suite" = sid ]; then set -- --aptopt='Acquire::Check-Valid-Until "false"' "$@"; fi
  # shellcheck disable=SC2016 # apt's own variables
  mirror=$(apt-get indextargets --format '$(REPO_URI) $(CODENAME) $(COMPONENT) $(ORIGIN)' 'Created-By: Packages' |
    awk '$2 !~ /-/ && $3 == "main" && $4 == "Debian" {mirror = $1} END {print mirror}')
  [ -n "$mirror" ] || die "apt knows no Debian mirror here: run apt-get update"
  mmdebstrap --mode=root \
    --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/info/*' \
    --dpkgopt='path-exclude=/usr/share/locale/*' --dpkgopt='path-exclude=/usr/share/i18n/*' \
    "$@" "$suite" "$output" "deb $mirror $suite main"
}

# An image archive of one layer.
archive() { # LAYER REFERENCE CONFIG OUTPUT
  python3 - "$@" <<'P'
import hashlib, io, json, subprocess, sys, tarfile

layer, reference, config, output = sys.argv[1:]
with open(layer, "rb") as f:
    digest = "sha256:" + hashlib.file_digest(f, "sha256").hexdigest()
machine = subprocess.check_output(["dpkg", "--print-architecture"], text=True).strip()
image = json.dumps({"architecture": machine, "os": "linux", "config": json.loads(config),
                    "rootfs": {"type": "layers", "diff_ids": [digest]}}).encode()
name = hashlib.sha256(image).hexdigest() + ".json"
manifest = json.dumps([{"Config": name, "RepoTags": [reference], "Layers": ["layer.tar"]}]).encode()
with tarfile.open(output, "w") as archive:
    for path, content in ((name, image), ("manifest.json", manifest)):
        info = tarfile.TarInfo(path)
        info.size = len(content)
        archive.addfile(info, io.BytesIO(content))
    archive.add(layer, "layer.tar")
P
}
