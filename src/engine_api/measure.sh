# Prints how much the PVCs of this container hold, as `amount BYTES DATA_BYTES all|part new|old MOUNT`. `new` means that no file is
# older than the container. It reads no content, and looks at no more than the first 10,000 entries of each PVC.
# If $1 is `writes`, it also prints the newest files that this container has written anywhere, as `written BYTES PATH`.
# The other arguments are the mount paths of the PVCs.
for program in find head tr xargs stat grep cut sort date; do
  command -v "$program" >/dev/null || no_client "$program: not found"
done
export LC_ALL=C TZ=UTC
detail=$1
shift
max_entries=10000
max_written=200

# The kubelet creates this file for each start of a container.
start=/dev/termination-log
[ -e "$start" ] || start=/etc/hostname
# These times sort as text, and have nanoseconds. `find -newer` and `test -nt` of BusyBox compare whole seconds.
started=$(stat -c %y "$start")

# A server may replay or discard these files at its start: logs of all kinds, temporary files and caches.
discardable='[/._#-](wal|x?logs?|journal|commitlog|translog|binlog|aof|redo|tmp|temp|cache)([/._-]|$)'
discardable="$discardable|(bin|relay)\\.[0-9]{6}\$|/ib_logfile[0-9]+\$"

# Turns paths into `DAY TIME ZONE BYTES PATH`, for the regular files among them.
describe() {
  tr '\n' '\0' | xargs -0 -r stat -c '%f %y %s %n' 2>/dev/null | grep '^8[0-9a-f][0-9a-f][0-9a-f] ' | cut -d ' ' -f 2-
}

sum_sizes() {
  cut -d ' ' -f 4 | {
    sum=0
    while read -r size; do
      case $size in '' | *[!0-9]*) ;; *) sum=$((sum + size)) ;; esac
    done
    echo "$sum"
  }
}

with_start() {
  grep '^[0-9]'
  echo "$started"
}

# Prints the newest of the described files, if this container has written them. $1 comes before a relative path.
print_written() {
  with_start | sort -r | head -n $max_written | while read -r _ _ _ size file && [ -n "$file" ]; do
    printf 'written %s %s\n' "$size" "$1${file#.}"
  done
}

# Lists the current directory, which is the mount $1. An error begins with `find`, and an entry with a dot.
list_entries() {
  mount=$1
  set -- -name lost+found -prune -o -print
  # -xdev enters a mount that is on the same disk of the node.
  while read -r _ _ _ _ inner _; do
    case $inner in "$mount"/?*) set -- -path ".${inner#"$mount"}" -prune -o "$@" ;; esac
  done </proc/self/mountinfo
  find . -xdev "$@" 2>&1 | head -n $max_entries
}

measure() (
  cd "$1" 2>/dev/null || exit 0
  entries=$(list_entries "$1")
  extent=all
  if [ "$(printf '%s\n' "$entries" | grep -c '')" -ge $max_entries ] ||
    printf '%s\n' "$entries" | grep -q '^find: .*Permission denied'; then
    extent=part
  fi

  files=$(printf '%s\n' "$entries" | grep '^\./' | describe)
  bytes=$(printf '%s\n' "$files" | sum_sizes)
  data_bytes=$(printf '%s\n' "$files" | grep -viE "$discardable" | sum_sizes)
  oldest=$(printf '%s\n' "$files" | grep -v '^[^ ]* [^ ]* [^ ]* 0 ' | with_start | sort | head -n 1)
  age=old
  if [ $extent = all ] && [ "$oldest" = "$started" ]; then age=new; fi
  printf 'amount %s %s %s %s %s\n' "$bytes" "$data_bytes" $extent $age "$1"
  if [ "$detail" = writes ]; then printf '%s\n' "$files" | print_written "$1"; fi
)

# Lists the recent files of all other writable mounts, and of the layer of the container.
# https://man7.org/linux/man-pages/man5/proc_pid_mountinfo.5.html
list_outside() {
  minutes=$((($(date +%s) - $(stat -c %Y "$start")) / 60 + 2))
  while read -r _ _ _ _ escaped_path options _; do
    case $escaped_path in /proc | /proc/* | /sys | /sys/* | /dev | /dev/*) continue ;; esac
    case $options in ro | ro,*) continue ;; esac
    path=$(printf %b "$escaped_path")
    for claim in "$@"; do
      if [ "$claim" = "$path" ]; then continue 2; fi
    done
    if [ -d "$path" ]; then find "$path" -xdev -type f -mmin "-$minutes" 2>/dev/null; fi
  done </proc/self/mountinfo | head -n $max_written
}

for claim in "$@"; do measure "$claim"; done
if [ "$detail" = writes ]; then with_timeout 5 list_outside "$@" | describe | print_written ''; fi
echo end
