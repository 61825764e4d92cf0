# Precedes `import.sh` on a new replica, which is usable without the new values.
failed() { ok "warning: not configured like the master: $*"; }
