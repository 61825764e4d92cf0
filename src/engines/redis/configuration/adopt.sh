# Precedes `import.sh` on a new replica, which has no earlier values to return to, and is usable without the new ones.
backup=$state.earlier
trap 'rm -f "$backup"' EXIT
failed() { ok "warning: not configured like the master: $*"; }
