# Defines `sql`, which runs the statements $1 of a repair. Their first error ends the script.
log_in 'SELECT VERSION()' || failed "$reply"
version=$(printf '%s\n' "$reply" | tail -n 1)
set -e
# In binary mode, the client runs no commands of its own.
sql() {
  printf '%s\n' "SET NAMES utf8mb4; SET SESSION TRANSACTION READ WRITE; $1" |
    run_client --binary-mode --default-character-set=utf8mb4 --skip-column-names --raw
}
