#!/bin/sh
# Starts the server as its own user. All nodes of a cluster need the same cookie.
set -eu
if [ "${1-}" = rabbitmq-server ] && [ "$(id -u)" = 0 ]; then
  if [ -n "${RABBITMQ_ERLANG_COOKIE-}" ]; then
    rm -f "$HOME/.erlang.cookie"
    (umask 077 && printf %s "$RABBITMQ_ERLANG_COOKIE" >"$HOME/.erlang.cookie")
  fi
  find "$HOME" ! -user rabbitmq -exec chown rabbitmq: {} +
  exec setpriv --reuid=rabbitmq --regid=rabbitmq --init-groups "$0" "$@"
fi
unset RABBITMQ_ERLANG_COOKIE # the file has it
exec "$@"
