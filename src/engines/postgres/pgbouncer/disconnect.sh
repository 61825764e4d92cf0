# Ends the sessions of the clients of the pools with these names. An empty one stands for all. KILL
# leaves a pool paused.
first_pool=$1

if [ -z "$first_pool" ]; then
  set --
  for name in $(console 3 -t -c 'SHOW DATABASES' | cut -f 1); do [ "$name" = pgbouncer ] || set -- "$@" "$name"; done
fi
for name in "$@"; do attempt console 3 -c "KILL \"$name\"" -c "RESUME \"$name\""; done
ok
