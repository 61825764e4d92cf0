# Defines `require_login`, which is `find_login` for a probe: it ends the probe with the setting that the container lacks, if any.
is_server_running() {
  for process in /proc/[0-9]*; do
    read -r program 2>/dev/null <"$process/comm" || continue
    case $program in postgres | postmaster) ;; *) continue ;; esac
    case $(tr '\0' ' ' 2>/dev/null <"$process/cmdline") in *': checkpointer'*) return ;; esac
  done
  return 1
}
is_nothing_listening() {
  case $login_errors in *'Connection refused'*'No such file or directory'*) ;; *) return 1 ;; esac
}
require_login() {
  if find_login; then return; fi
  if is_nothing_listening && is_server_running; then
    # The server may have started in the meantime.
    if find_login; then return; fi
    if is_nothing_listening; then
      if [ -z "$own_dir" ]; then no_setting PGDATA; fi
      no_setting unix_socket_directories
    fi
  fi
  case $named_user:$login_errors in
    :*'role "postgres" does not exist'*) no_setting POSTGRES_USER ;;
    *'no password supplied'*) no_credentials "$login_errors" ;;
    *'authentication failed'* | *pg_hba.conf* | *'FATAL:  role "'* | *'too many c'* | *'remaining connection slots'*)
      login_rejected "$login_errors" ;;
  esac
  printf %s "$login_errors" >&2
  exit 2
}
