# Precedes `import.sh` on a new member, which has no earlier values to return to.
backup=$state.earlier
trap 'rm -f "$backup"' EXIT
