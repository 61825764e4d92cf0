# Gives the entries in the arguments the values on stdin. The backup has a line for each attempt, the latest first.
keys=$*

receive
require_received 0-9a-f
earlier=$(get_values "$keys")
{
  printf '%s %s\n' "$earlier" "$keys"
  if [ -e "$backup" ]; then cat "$backup"; fi
} >"$backup.new"
chown_to_server "$backup.new"
mv "$backup.new" "$backup"

set_values "$keys" "$received"
found=$(problems "$keys") || found="its files could not be checked"
if [ -n "$found" ]; then
  for_each_file restore_file
  failed "the configuration of the primary does not work here: $found"
fi
# The server reloads in the background. Access rules that reject this script would reject its undo too.
sql -o /dev/null -c 'SELECT pg_reload_conf()' -c 'SELECT pg_sleep(0.2)'
if ! connect -c '' && ! connect -h 127.0.0.1 -c ''; then
  for_each_file restore_file
  kill -HUP "$(head -n 1 "$dir/postmaster.pid")"
  failed "with the configuration of the primary, the superuser cannot log in"
fi
ok
