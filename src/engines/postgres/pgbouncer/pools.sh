# For scripts whose arguments end with pools, each as: name, host, port, database. If the first name is empty, it stands for all databases.
log_in || failed "$refusal"
# Calls the function $1 with each pool in the other arguments.
each_pool() {
  function=$1
  shift
  while [ $# -gt 0 ]; do
    "$function" "$1" "$2" "$3" "$4" || return
    shift 4
  done
}
# The same for a function that sends a statement: one without a name applies to all.
each_name() { if [ -z "$2" ]; then "$1" ''; else each_pool "$@"; fi; }
# Prints the users to try on the server: the first of the auth_file that is no admin, then the first admin, who may exist only in PgBouncer.
server_users() {
  users | {
    first_other='' first_admin=''
    while read -r listed _; do
      case " $admins " in *" $listed "*) first_admin=${first_admin:-$listed} ;; *) first_other=${first_other:-$listed} ;; esac
    done
    printf %s "${first_other:+$first_other }$first_admin"
  }
}
# Succeeds if the address of a pool leads to a primary from this pod. Otherwise $answer has the
# reason.
reaches_primary() {
  pool_name=$1 pool_host=$2 pool_port=$3 pool_database=$4
  target=$(printf '%s\n' "$configuration" | values_of "[databases] ${pool_name:-*}=")
  logins=$(option_of user "$target") password=$(option_of password "$target")
  if [ -z "$logins" ]; then logins=$(server_users); fi
  for user in ${logins:-$admin}; do
    answer=$(PGPASSWORD=${password:-$(password_of "$user")} psql -XAtqw -h "$pool_host" -p "$pool_port" -U "$user" -d "$pool_database" -c 'SELECT pg_catalog.pg_is_in_recovery()' 2>&1) || true
    case $answer in
      f) return ;;
      t) answer="$pool_host leads to a standby" ;;
      *'the database system is'*) ;;
      *FATAL:* | *'no password supplied'*) continue ;;
    esac
    return 1
  done
  # Without a login the role is unknown. A second is enough for a Service to follow.
  sleep 1
}
# The file with the ID of the timer that may end the pause of these pools; beside it, one that exists if they were resumed too early.
marker_of() { marker=$TMPDIR/kubectl-stateful-pause-$1; }
# A pool is not paused after a restart of PgBouncer, or after the timer.
resume_pool() { answer=$(console 3 -c "RESUME ${1:+\"$1\"}" 2>&1) || case $answer in *'not paused'* | *'no such database'*) ;; *) failed "$answer" ;; esac }
release() {
  each_name resume_pool "$@"
  console 3 -c "SET server_login_retry = '$login_retry'" >/dev/null
  rm -f "$marker"
}
