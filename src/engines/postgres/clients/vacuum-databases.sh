# Vacuums all databases. Truncation would need a transaction ID, but only PostgreSQL 14 and later can leave it out.
case $(vacuumdb --help) in *--no-truncate*) set -- --no-truncate ;; esac
exec vacuumdb --all --no-password ${host:+--host="$host"} --username="$user" --maintenance-db="$login_database" "$@"
