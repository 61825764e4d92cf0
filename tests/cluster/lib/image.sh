# shellcheck shell=bash
# Builds each image from its recipe into an archive in the cache. images/NAME/recipe is sourced with $tag set, and defines
#   reference   the image's full name
#   config      its configuration, JSON as in the OCI specification
#   rootfs      a function that writes the root file system, a tar archive, to the file $1

IMAGES=$CACHE/images
IMAGES_ALL=(busybox:1 pause:1 traffic:bench postgres:15 postgres:17 patroni:4 cassandra:5 opensearch:2 mysql:9 mariadb:10.11 redis:7 redis:valkey-8 etcd:3 zookeeper:3 nats:2 rabbitmq:4 kafka:3)
# Used by benchmarks or by one test: built when needed. One that is loaded into a running cluster takes its space on each node.
IMAGES_MORE=(traffic:drivers repmgr:5 pgbouncer:1 mysql-conda:5.7 mysql-conda:8.0 mysql-conda:8.4 mongodb:8.0 mongodb:4.2 vault:2 minio:2025
  postgres:18 postgres-next:19 redis:8 mariadb:11.8 etcd:3.5 kafka:4 rabbitmq:4.3 elasticsearch:8)

# The files of other images that a recipe uses.
image_shares() { # DIRECTORY
  # shellcheck disable=SC2016 # literally as in the recipe
  sed -n 's|.*$HERE/\(images/[^" ]*\).*|\1|p' "$1/recipe" | while read -r file; do echo "$HERE/$file"; done
}
# The file name contains a hash of the recipe: a changed recipe is a new image.
image_file() { # NAME:TAG
  local dir=$HERE/images/${1%:*}
  [[ " ${IMAGES_ALL[*]} ${IMAGES_MORE[*]} " == *" $1 "* ]] || die "unknown image '$1'; images: ${IMAGES_ALL[*]} ${IMAGES_MORE[*]}"
  echo "${1/:/-}-$({ { find "$dir" -type f && image_shares "$dir"; } | LC_ALL=C sort | xargs cat && cat "$HERE/images/tools.sh"; } | sha256sum | cut -c 1-16).tar"
}
images_built() {
  local image file
  for image in "${IMAGES_ALL[@]}" "${IMAGES_MORE[@]}"; do
    file=$(image_file "$image")
    if [ -f "$IMAGES/$file" ]; then echo "$file"; fi
  done
}
build_images() { # NAME:TAG...
  local image
  for image; do
    [ -f "$IMAGES/$(image_file "$image")" ] || locked "$image" image_build "$image"
  done
}
image_build_verb() {
  local name
  for name; do
    case $name in
    all) build_images "${IMAGES_ALL[@]}" ;;
    more) build_images "${IMAGES_MORE[@]}" ;;
    *) build_images "$name" ;;
    esac
  done
}

image_load() { # NAME:TAG
  local file n
  file=$(image_file "$1")
  [ -f "$IMAGES/$file" ] || die "$1 is not built: run 'cluster image build $1'"
  for n in $(nodes_running); do store_load "$n" "$file"; done
}

image_import() { # FILE NAME
  local n own
  [ -f "$1" ] || die "there is no image archive $1"
  for n in $(nodes_running); do
    own=$(node_run "$n" ctr -n k8s.io images import - <"$1" | awk '$1 == "unpacking" {print $2; exit} $NF == "saved" {print $1; exit}')
    node_run "$n" ctr -n k8s.io images tag --force "$own" "$2" >/dev/null || die "cannot import $1 on node-$n"
  done
}

image_build() { # NAME:TAG
  local tag=${1#*:} dir=$HERE/images/${1%:*} file started=$SECONDS reference config work
  file=$(image_file "$1")
  [ ! -f "$IMAGES/$file" ] || return 0
  if [ -f "$dir/pom.xml" ]; then check_commands 'packages all' "${NEEDED_JAVA[@]}"; fi
  mkdir -p "$IMAGES"
  work=$(mktemp -d)
  # shellcheck disable=SC2064 # expanded now
  trap "rm -rf '$work'" EXIT
  # shellcheck source=/dev/null
  . "$HERE/images/tools.sh" && . "$dir/recipe"
  rootfs "$work/layer.tar"
  archive "$work/layer.tar" "$reference" "$config" "$IMAGES/$file.partial"
  find "$IMAGES" -name "${1/:/-}-*.tar" -mtime +7 -delete # from old recipes
  mv "$IMAGES/$file.partial" "$IMAGES/$file"
  say "built $1 in $((SECONDS - started))s, $(($(stat -c %s "$IMAGES/$file") >> 20)) MB"
}
