# Prints the file systems with files that are mounted below the directory $1.
# https://man7.org/linux/man-pages/man5/proc_pid_mountinfo.5.html
print_inner_mounts() (
  while read -r _ _ _ _ mount_point _; do
    case $mount_point in "$1"/?*) ;; *) continue ;; esac
    for file in "$mount_point"/*; do
      if [ -e "$file" ]; then printf '== inner mount %s\n' "$mount_point"; fi
      break
    done
  done </proc/self/mountinfo
) 2>/dev/null
