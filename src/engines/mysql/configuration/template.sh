# Finds the options with which the template starts the server. A restart is often meant to change one of them.
find_server || cmdline=
set -f
option_files=
for word in $cmdline; do
  case $word in --no-defaults | --defaults-*=*) option_files="$option_files $word" ;; esac
done
program=$(command -v mariadbd || command -v mysqld) || program=true
# shellcheck disable=SC2086 # several words
start_options=$({ "$program" $option_files --print-defaults 2>/dev/null || true; printf '%s\n' "$cmdline"; } | tr ' A-Z-' '\na-z_')
read -r pod </proc/sys/kernel/hostname

# Prints the last option for the variable $1, if there is one.
option_for() {
  case $1 in time_zone) option=default_time_zone ;; tx_isolation) option=transaction_isolation ;; *) option=$1 ;; esac
  found=
  for word in $start_options; do
    case ${word%%=*} in "__$option" | "__loose_$option" | "__skip_$option") found=$word ;; esac
  done
  printf %s "$found"
}
