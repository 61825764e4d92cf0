# Runs psql, or another program with the login in its environment. A person's session has neither the name nor the timeouts of a probe.
unset PGAPPNAME PGOPTIONS
export PGUSER="${user:-postgres}" PGDATABASE="${PGDATABASE:-postgres}"
# Some servers accept root over TCP only.
connects() { psql -Xw "$@" -c '' >/dev/null 2>&1 </dev/null; }
if ! connects && connects -h 127.0.0.1; then export PGHOST=127.0.0.1; fi
unset PGCONNECT_TIMEOUT
case ${1--} in -*) set -- psql "$@" ;; esac
exec "$@"
