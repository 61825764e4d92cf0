# Sends `srvr` to the server on a local port.
srvr() {
  port=$1
  if command -v bash >/dev/null 2>&1; then
    # shellcheck disable=SC2016 # expanded by bash
    bash -c 'exec 3<>"/dev/tcp/127.0.0.1/$0" && printf srvr >&3 && cat <&3' "$port"
  else
    printf srvr | nc 127.0.0.1 "$port"
  fi
}
