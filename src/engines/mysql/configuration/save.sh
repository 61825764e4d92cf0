# Saves the given entries for `restore.sh`. Each line has a record, the pod, and the option with which the server has started.

# The files of a ConfigMap change while the server runs. Then its options at the start are unknown.
has_new_option_files() (
  set +f
  pid_file=$(sql 'SELECT @@pid_file;')
  # shellcheck disable=SC2086 # several words
  for file in /etc/my.cnf /etc/my.cnf.d/* /etc/mysql/*.cnf /etc/mysql/*/*.cnf $option_files; do
    # shellcheck disable=SC3013 # dash, bash and BusyBox have it
    if [ "${file#*=}" -nt "$pid_file" ]; then return 0; fi
  done
  return 1
)
take_names "$@"
present=$(get_records)
if has_new_option_files; then start_options=; fi
lines=$(for record in $present; do printf '%s %s %s\n' "$record" "$pod" "$(option_for "${record%%,*}")"; done)
write_file "$saved_file" "$lines"
ok
