# Finds address, TLS and login of the server from its process and its files, if the variables of the
# container do not lead to it.

# Whether anything replies. Sets $pong.
replies() {
  if pong=$(cli PING 2>&1 </dev/null); then return 0; fi
  case $pong in *'max number of clients'*) ;; *) return 1 ;; esac
}
# Prints the address in the title of the server, or of the sentinel: `*:6379`, or `unixsocket:PATH`.
titled_address() {
  for process in /proc/[0-9]*; do
    read -r program <"$process/comm" || continue
    case $program in redis-server | valkey-server | redis-sentinel | valkey-sentinel) ;; *) continue ;; esac
    read -r _ address mode <"$process/cmdline" || true
    case $address$mode in
      *kubectl-stateful*) continue ;;
      *:*sentinel*) titled=sentinel ;;
      *:*) titled=server ;;
      *) continue ;;
    esac
    if [ "$titled" = "$server_kind" ]; then echo "$address" && return; fi
  done 2>/dev/null
}
find_address() {
  address=$(titled_address)
  case $address in
    unixsocket:*) socket=${address#*:} ;;
    '*':* | 0.0.0.0:* | :* | -*) port=${address##*:} ;;
    *:*) host=${address%:*} port=${address##*:} ;;
    *)
      port=$(first_number "$(configured port)" "$port")
      if [ "$port" = 0 ]; then port=$(first_number "$(configured tls-port)" 0); fi ;;
  esac
  if [ "$port" = "$(configured tls-port)" ]; then use_tls; fi
  if replies; then return; fi
  # A port with TLS closes a plain connection, but so does a server that stops.
  case $pong in *'reset by peer'* | *'closed the connection'* | *'Protocol error'*)
    was_encrypted=$encrypted
    use_tls
    if replies; then return; fi
    encrypted=$was_encrypted ;;
  esac
  refusal=$pong
  if socket=$(configured unixsocket) && replies; then return; fi
  socket=
  case $refusal in
    '' | *'Connection refused'*) return ;;
    *certificate*) [ -n "${tls_authority-}" ] || no_setting REDIS_TLS_CA_FILE ;;
  esac
  # A server that requires a certificate of its clients only closes the connection.
  if [ -n "${tls_authority-}" ]; then
    [ -n "$tls_certificate" ] || no_setting REDIS_TLS_CERT_FILE
    [ -n "$tls_key" ] || no_setting REDIS_TLS_KEY_FILE
  fi
}
# Keeps the user $1 and the password $2 if the server accepts them.
try_login() {
  [ -n "$2" ] || return 1
  case $tried_logins in *"$newline${1:-default} $2$newline"*) return 1 ;; esac
  tried_logins="$tried_logins${1:-default} $2$newline"
  case $(log_in_as "$1" "$2" && cli ROLE 2>&1 </dev/null) in *master* | *slave*) ;; *) return 1 ;; esac
  password=$2
  log_in_as "$1" "$2"
  if [ -n "${first_login-}" ]; then echo 'the first login was rejected' >&2; fi
}
# Prints `USER PASSWORD` for the first user with all commands in the files. It may have only a hash.
print_administrator() {
  { printf '%s\n' "$directives" && print_directives "$(configured aclfile)"; } | while read -r _ name account rules; do
    case "$name $rules " in *' off '* | *'+@all '*-@*) continue ;; user*' +@all '* | user*' allcommands '*) ;; *) continue ;; esac
    case " $rules" in *' >'*) secret=${rules#*>} ;; *) secret=$password ;; esac
    if [ -n "$secret" ]; then printf '%s\n' "$account ${secret%% *}" && break; fi
  done
}
# Prints the first variables of the container whose names suggest a password.
print_secret_variables() {
  found=0
  export -p | while read -r _ assignment rest; do
    case $assignment in -*) assignment=$rest ;; esac
    variable=${assignment%%=*}
    case $variable in *[!A-Z0-9_]* | PWD | OLDPWD | *_FILE | *_HOST | *_PORT*) continue ;; *PASS* | *PW* | *AUTH* | *SECRET*) ;; *) continue ;; esac
    echo "$variable"
    found=$((found + 1))
    [ "$found" -lt 4 ] || break
  done
}
find_login() {
  tried_logins="${newline}default $password$newline"
  account=$(env_or_file REDIS_USERNAME VALKEY_USERNAME REDIS_USER VALKEY_USER)
  if [ -n "$account" ] && try_login "$account" "$password"; then return; fi
  secret=$(configured requirepass) || true
  if try_login '' "$secret"; then return; fi
  # The chart of the Valkey project has only hashes for its users, but its replicas log in to their master as the same user. The master
  # gets that password from one of them: see `collect/shared_passwords.rs`.
  case $secret$(configured masteruser primaryuser) in '' | default) secret=${secret:-$(configured masterauth primaryauth || true)} ;; esac
  if try_login '' "$secret"; then
    if [ "$secret" != "${shared_password-}" ]; then echo 'only replicas have the password' >&2; fi
    return
  fi
  if try_login '' "${shared_password-}"; then return; fi
  account=$(print_administrator)
  if try_login "${account%% *}" "${account#* }"; then return; fi
  # An argument may take the password from a variable of any name.
  for variable in $(print_secret_variables); do
    if try_login '' "$(env_or_file "$variable")"; then return; fi
  done
  # The error of the next command distinguishes a rejected password from a missing one.
  password=${password:-$secret}
  if [ -n "${first_login-}" ]; then log_in_as '' ''; else log_in_as '' "$password"; fi
}
if [ "$server_kind" = server ]; then
  # A client that has timed out prints nothing.
  if ! replies && [ -n "$pong" ]; then
    guess_directives
    find_address
  fi
  case $pong in *NOAUTH*)
    guess_directives
    find_login ;;
  esac
else
  address=$(titled_address)
  port=$(first_number "${address##*:}" "$port")
fi
