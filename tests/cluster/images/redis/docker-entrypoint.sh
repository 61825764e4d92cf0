#!/bin/sh
# Becomes the server, as its own user. The contract is that of the official images: anybody may connect, unless a
# configuration says otherwise; new files are private; and a server gets the modules of the image as arguments.
set -eu
name=redis
if command -v valkey-server >/dev/null; then name=valkey; fi
case ${1-} in
-* | *.conf) set -- "$name-server" "$@" ;;
esac
if [ "${1-}" = "$name-server" ]; then
  if [ "$(id -u)" = 0 ]; then
    find . ! -user "$name" -exec chown "$name:$name" {} +
    # With its path, because the shell of BusyBox prefers its own setpriv, which cannot change the user.
    exec /usr/bin/setpriv --reuid="$name" --regid="$name" --clear-groups "$0" "$@"
  fi
  umask 0077
  case " $* " in *' --sentinel '*) exec "$@" ;; esac
  case " $* " in *' --protected-mode '*) ;; *) set -- "$@" --protected-mode no ;; esac
  for module in /usr/local/lib/redis/modules/*.so; do
    if [ -e "$module" ]; then set -- "$@" --loadmodule "$module"; fi
  done
fi
exec "$@"
