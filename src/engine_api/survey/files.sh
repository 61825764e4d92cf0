# Lists the files on each writable mount of this container, and those that it has written to its own layer. It prints no content.
# Each argument is a mount path of the pod.
# Every line begins with two slashes. No path has them, so a line break in the name of a file cannot forge a line.
for program in find xargs stat head ls sed sort tr date; do
  command -v "$program" >/dev/null || no_client "$program: not found"
done
export LC_ALL=C
exec 3>&1
max_entries=10000
max_path_bytes=262144

# The kubelet creates this file for each start of a container.
start=/dev/termination-log
[ -e "$start" ] || start=/etc/hostname
started=$(stat -c %Y "$start") || failed "the start of the container is unknown"
echo "//started $started"

# Lists what `find` selects on the mount $1 with the further arguments, up to both limits. Only a complete list ends with /dev/null.
# `find` writes to the pipe itself, and also names directories and empty files, so it ends as soon as `head` has enough.
list() {
  directory=$1
  shift
  set -- -name lost+found -prune -o "$@" -print0
  # -xdev enters a mount that is on the same disk of the node.
  while read -r _ _ _ _ inner _; do
    case $inner in *\\*) inner=$(printf %b "$inner") ;; esac
    case $inner in "${directory%/}"/?*) set -- -path "$inner" -prune -o "$@" ;; esac
  done </proc/self/mountinfo
  errors=$({
    { find "$directory" -xdev "$@"; printf '/dev/null\0'; } | head -c $max_path_bytes |
      xargs -0 stat -c '//entry %A %s %Y %Z %n' | head -n $max_entries >&3
  } 2>&1 </dev/null)
  case $errors in *'Permission denied'*) echo //denied ;; esac
}

# https://man7.org/linux/man-pages/man5/proc_pid_mountinfo.5.html
while read -r _ _ _ _ path options _; do
  case $path in / | /proc | /proc/* | /sys | /sys/* | /dev | /dev/* | /etc/hosts | /etc/hostname | /etc/resolv.conf) continue ;; esac
  case $options in ro | ro,*) continue ;; esac
  case $path in *\\*) path=$(printf %b "$path") ;; esac
  printf '//mount %s\n' "$path"
  for declared in "$@"; do
    # The path in the pod may lead through a symbolic link.
    # shellcheck disable=SC3013 # dash, bash and BusyBox have it
    if [ "$declared" = "$path" ] || { [ "$declared" -ef "$path" ] && [ "$(cd -P "$declared" && pwd)" = "$path" ]; }; then
      printf '//declared %s\n' "$declared"
    fi
  done 2>/dev/null
  list "$path"
done </proc/self/mountinfo

# The layer has the whole image. Only the time of the last status change shows a file that was copied with its old date, but BusyBox
# cannot search for that.
echo '//mount /'
if [ "$start" != /etc/hostname ] && find "$start" -cnewer "$start" 2>/dev/null; then
  list / -cnewer "$start"
else
  list / -mmin "-$((($(date +%s) - started) / 60 + 2))"
fi

# A server is among the oldest processes, and may have thousands of children.
processes=$(printf '%s\n' /proc/[0-9]* | sort -t / -k 3n | head -n 64)

# shellcheck disable=SC2016 # expanded by the shell that runs it
list_open='for process; do set -- "$@" "$process/fd"; shift; done
  ls -l "$@"; code=$?
  for descriptors; do set -- "$@" "${descriptors%fd}maps"; shift; done
  sed -n "/^[^ ]* rw-s /p" "$@"; exit $code'
# Root may not look at the files of another user's process. An image that starts as root has a program with which it changes the user.
# shellcheck disable=SC2086 # the paths have no spaces
{
  sh -c "$list_open" sh $processes || for owner in $(stat -c %u:%g $processes | sort -u); do
    set -- sh -c "$list_open" sh $processes
    if command -v gosu; then gosu "$owner" "$@"
    elif command -v su-exec; then su-exec "$owner" "$@"
    else setpriv --reuid "${owner%:*}" --regid "${owner#*:}" --clear-groups "$@"
    fi
  done
} 2>/dev/null </dev/null | sed -n -e 's|^l.w[^>]* -> /|//open /|p' -e 's|^[^ ]* rw-s [^/]*/|//open /|p' | sort -u | head -n 5000
