# Defines `with_room`, which runs a tool that starts a virtual machine. The tool counts towards the memory limit of the server's container, and
# at that limit the kernel kills the largest process, or with cgroup v2 all of them.
# https://docs.kernel.org/admin-guide/cgroup-v2.html#memory-interface-files

# Prints how many MiB are free below the limit of the control group in the directory $1, which has the limit in the file $2 and the usage in $3.
# The kernel reclaims the page cache before it kills, so that counts as free. $4 is the prefix of its keys in memory.stat.
print_room_of() {
  read -r limit_bytes <"$1/$2" && read -r used_bytes <"$1/$3" && [ "$limit_bytes" != max ] || return 0
  while read -r key bytes; do
    case $key in "$4"active_file | "$4"inactive_file) used_bytes=$((used_bytes - bytes)) ;; esac
  done <"$1/memory.stat"
  echo $((limit_bytes / 1048576 - used_bytes / 1048576))
}
# The same for this container. Prints nothing if it has no limit, or cannot read it.
print_room() {
  while IFS=: read -r _ controllers group; do
    case ,$controllers, in
      *,memory,*) root=/sys/fs/cgroup/memory && set -- memory.limit_in_bytes memory.usage_in_bytes total_ ;;
      ,,) root=/sys/fs/cgroup && set -- memory.max memory.current '' ;;
      *) continue ;;
    esac
    # A privileged container sees all groups of its node, and any other only its own.
    for directory in "$root$group" "$root"; do
      if [ -r "$directory/$1" ]; then print_room_of "$directory" "$@"; return; fi
    done
  done </proc/self/cgroup
}
# Whether $1 MiB are free. Sets $room_mib.
has_room() {
  room_mib=$(print_room 2>/dev/null) || room_mib=
  [ -z "$room_mib" ] || [ "$room_mib" -ge "$1" ]
}
# Runs a command that needs $1 MiB, or fails with a message that `model::Obstacle` reads.
with_room() (
  needed_mib=$1
  shift
  # Several people may look at the same time. After this wait, the room alone decides.
  exec 8</
  if command -v flock >/dev/null 2>&1; then flock -n 8 || with_timeout 15 flock 8 || true; fi
  if ! has_room "$needed_mib"; then
    echo "the container has less than $needed_mib MiB free below its memory limit" >&2
    exit 1
  fi
  "$@" 8<&-
)
# Prints the heap in MiB for a JVM that needs $1 MiB beside it. A tool that needs more fails, instead of the server.
heap_mib() {
  if [ -n "$room_mib" ] && [ "$room_mib" -lt $(($1 + 128)) ]; then echo $((room_mib - $1)); else echo 128; fi
}
