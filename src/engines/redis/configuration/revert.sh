# Sets the values from before `import.sh` again.
[ -e "$backup" ] || ok
records=$(cat "$backup")
while read -r entry _; do set -- "$@" "$entry"; done <"$backup"
apply_records "$@"
rm "$backup"
ok
