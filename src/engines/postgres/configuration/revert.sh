# Sets the values of the backup again.
if [ ! -e "$backup" ]; then ok; fi
while read -r earlier keys; do
  case "$earlier $keys" in *[!a-z0-9_.:\ ]*) failed "$backup is damaged" ;; esac
  set_values "$keys" "$earlier"
  for_each_file remove_copies
done <"$backup"
reload
rm -f "$backup"
ok
