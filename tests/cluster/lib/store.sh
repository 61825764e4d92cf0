# shellcheck shell=bash
# A containerd directory with all built images unpacked. It is created once for a set of images, and nodes get links to its contents:
# containers never write to files of an image (overlayfs copies them first), so nodes can share them.

store_dir() { echo "$CACHE/store-$(printf '%s\n' "$@" | sha256sum | cut -c 1-16)"; } # IMAGE...

# Reads the list of images only once, because another clone may build one at any time.
store_build() {
  [ -v STORE_IMAGES ] || mapfile -t STORE_IMAGES < <(images_built)
  STORE=$(store_dir "${STORE_IMAGES[@]}")
  [ -d "$STORE" ] || locked store store_build_alone "${STORE_IMAGES[@]}"
}
store_build_alone() { # IMAGE...
  local dir work image previous
  dir=$(store_dir "$@")
  [ ! -d "$dir" ] || return 0
  work=$STATE/store
  rm -rf "$dir.partial" "$work"
  mkdir -p "$dir.partial" "$work"
  # Unpacking all images takes a minute, so the last directory is the start. containerd writes only to its databases.
  previous=$(find "$CACHE" -maxdepth 2 -path '*/store-*/unpacked' ! -path '*.partial/*' -printf '%T@ %h\n' | sort -n | tail -n 1 | cut -d ' ' -f 2-)
  if [ -n "$previous" ]; then
    cp -alT "$previous" "$dir.partial"
    (cd "$previous" && find . -maxdepth 2 \( -name '*.db' -o -name unpacked \) -exec cp -a --remove-destination --parents {} "$dir.partial" \;)
  fi
  cat >"$work/config.toml" <<Y
version = 2
root = "$dir.partial"
state = "$work/state"
disabled_plugins = ["io.containerd.grpc.v1.cri"]
[grpc]
  address = "$work/sock"
Y
  service store/containerd unshare --mount containerd --config "$work/config.toml"
  wait_for 90 "containerd to unpack images" store/containerd ctr -a "$work/sock" version
  for image; do
    if grep -qsxF "$image" "$dir.partial/unpacked"; then continue; fi
    say "unpacking ${image%-*} for all nodes"
    ctr -a "$work/sock" -n k8s.io images import "$IMAGES/$image" >/dev/null
  done
  kill_groups "$GROUPS_DIR/store"
  printf '%s\n' "$@" >"$dir.partial/unpacked"
  rm -rf "$work"
  mv -T "$dir.partial" "$dir"
  # Deletes directories from which no node was started for a week.
  find "$CACHE" -maxdepth 1 -name 'store-*' ! -path "$dir" -mtime +7 -exec rm -rf {} +
}

# Gives a node its containerd directory, unless it has one whose source still exists.
store_attach() { # TARGET
  local path
  store_build
  if [ ! -d "$1/source" ]; then
    rm -rf "$1"
    mkdir "$1"
    # Only the databases of containerd are copied, because it writes to them. An unpacked image is one link, not thousands.
    # Not the directory itself: other clusters touch it, and tar would fail.
    (cd "$STORE" && tar -c --exclude='snapshots/*/fs' --exclude='blobs/sha256/*' ./*) | tar -C "$1" -x
    for path in "$STORE"/*/snapshots/*/fs "$STORE"/*/blobs/sha256/*; do ln -s "$path" "$1/${path#"$STORE"/}"; done
    ln -s "$STORE" "$1/source"
  fi
  touch "$1/source"
}

# Loads images that were built after this node got its copy.
store_update() { # N
  local image
  for image in "${STORE_IMAGES[@]}"; do store_load "$1" "$image"; done
}
store_load() { # N IMAGE
  local list
  list=$(node_dir "$1")/lib/containerd/unpacked
  if grep -qxF "$2" "$list"; then return; fi
  node_run "$1" ctr -n k8s.io images import - <"$IMAGES/$2" >/dev/null || die "cannot load the image $2 on node-$1"
  echo "$2" >>"$list"
}
