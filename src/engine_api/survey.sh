# Prints what each writable mount of this container holds, as `KIND KIBIBYTES PATH`, as `open - FILE` the files that are open
# for reading and writing, and as `new - PATH` the lasting volumes without a file from before this container. It prints no content.
# The arguments are the mount paths of the volumes that outlast the pod.
for program in find du head ls; do
  command -v "$program" >/dev/null || no_client "$program: not found"
done
# The kubelet creates this file for each start of a container.
start=/dev/termination-log
[ -e "$start" ] || start=/etc/hostname

# Runs `find` on the mount $1, for the files that are not empty or temporary.
find_files() {
  directory=$1
  shift
  set -- -type d \( -name lost+found -o -name tmp -o -name log -o -name logs \
    -o -name cache -o -name .cache -o -name __pycache__ \) -prune -o -type f -size +0 \
    ! -name '*.pid' ! -name '*.lock' ! -name '*.conf' ! -name '*.cnf' ! -name '.*_history' "$@"
  # -xdev enters a mount that is on the same disk of the node.
  while read -r _ _ _ _ inner _; do
    case $inner in
      "$directory"/?*) set -- -path "$directory/.${inner#"$directory"}" -prune -o "$@" ;;
    esac
  done </proc/self/mountinfo
  find "$directory/." -xdev "$@"
}
# Start scripts write settings and logs all over the layer of a container. The files of its image
# are older than those of its pod.
find_in_layer() {
  find_files '' -newer /etc/hostname ! -path '/./etc/*' ! -path '/./run/*' ! -path '/./var/run/*' \
    ! -path '*/conf/*' ! -name '.*' ! -name '*.log' ! -name '*.out' "$@" 2>/dev/null
}
# Runs the command with a further test for the files by which a database is known.
of_database() {
  "$@" \( -name PG_VERSION -o -name pg_control -o -name ibdata1 -o -name ib_logfile0 \
    -o -name 'WiredTiger*' -o -name '*.rdb' -o -name '*.aof' -o -name meta.properties \) -print
}
prints() { [ -n "$("$@" | head -n 1)" ]; }

# The error for a directory that cannot be read counts as a file.
with_errors() { "$@" 2>&1; }
without_errors() { "$@" 2>/dev/null; }

survey_volume() {
  if ! prints with_errors find_files "$1" -print; then
    kind=none
  elif prints without_errors of_database find_files "$1"; then
    kind=database
  elif prints with_errors find_files "$1" -newer "$start" -print; then
    kind=written
  else
    kind=old
  fi
  size=-
  if [ $kind != none ]; then size=$(du -skx "$1" 2>/dev/null); fi
  size=${size%%[!0-9]*}
}

# Adds up the first lines of `du -k`, and prints nothing if there is none.
sum_sizes() {
  head -n 2000 | {
    sum=
    while read -r kibibytes _; do
      case $kibibytes in '' | *[!0-9]*) ;; *) sum=$((${sum:-0} + kibibytes)) ;; esac
    done
    echo "$sum"
  }
}

# Whether the paths on the input are few, and none is older than the container. `find -newer` cannot
# tell that: BusyBox compares whole seconds.
are_all_new() {
  count=0
  while read -r file; do
    count=$((count + 1))
    # shellcheck disable=SC3013 # dash, bash and BusyBox have it
    if [ $count = 2000 ] || [ "$start" -nt "$file" ]; then return 1; fi
  done
}

# Such a volume may be large, so the search ends near its top, and only its first files are measured.
survey_lasting_volume() {
  size=$(without_errors find "$1" -type f -exec du -k {} + | sum_sizes)
  if prints without_errors find "$1" -maxdepth 4 -type f -newer "$start"; then
    kind=written is_in_use=yes
  elif [ -n "$size" ]; then
    kind=old
  else
    kind=none
  fi
  if without_errors find "$1" -name lost+found -prune -o -type f -size +0 -print | are_all_new; then
    printf 'new - %s\n' "$1"
  fi
}

survey_layer() {
  size=$(find_in_layer -exec du -k {} + | sum_sizes)
  if [ -z "$size" ]; then
    kind=none
  elif prints of_database find_in_layer; then
    kind=database
  else
    kind=written
  fi
}

# Root may not look at the files of another user's process. An image that starts as root has a
# program with which it changes the user.
list_descriptors() {
  ls -l "$1/fd" && return
  owner=$(stat -c %u:%g "$1") || return
  setpriv --reuid "${owner%:*}" --regid "${owner#*:}" --clear-groups ls -l "$1/fd" ||
    gosu "$owner" ls -l "$1/fd" || su-exec "$owner" ls -l "$1/fd"
} 2>/dev/null </dev/null

# https://man7.org/linux/man-pages/man5/proc_pid_mountinfo.5.html
is_in_use=
while read -r _ _ _ _ escaped_path options _; do
  case $escaped_path in / | /proc | /proc/* | /sys | /sys/* | /dev | /dev/*) continue ;; esac
  case $options in ro | ro,*) continue ;; esac
  path=$(printf %b "$escaped_path")
  if [ ! -d "$path" ]; then
    # One file of a volume, or one of the runtime, such as /etc/hosts.
    printf 'none - %s\n' "$path"
    continue
  fi
  survey=survey_volume
  for lasting in "$@"; do
    if [ "$lasting" = "$path" ]; then survey=survey_lasting_volume; fi
  done
  $survey "$path" </dev/null
  printf '%s %s %s\n' "$kind" "${size:--}" "$path"
done </proc/self/mountinfo

# The layer has the whole image. Beside a volume that is in use, only its open files count.
kind=none size=
if [ -z "$is_in_use" ]; then survey_layer; fi
printf '%s %s /\n' "$kind" "${size:--}"

# A server is among the oldest processes, and may have thousands of children.
printf '%s\n' /proc/? /proc/?? /proc/??? /proc/???? | {
  count=0
  while read -r process && [ $count -lt 12 ]; do
    case ${process#/proc/} in *[!0-9]*) continue ;; esac
    count=$((count + 1))
    list_descriptors "$process" | head -n 200
  done
} | while read -r mode rest; do
  file=${rest#* -> }
  case $mode:$file in
    *.log | *.pid | *.lock | */log/* | */logs/* | */tmp/* | */cache/* | */.cache/*) ;;
    lrw*:/*) if [ -f "$file" ] && [ -s "$file" ]; then printf 'open - %s\n' "$file"; fi ;;
  esac
done
echo end
