# Ends the sessions of the clients of the pools with these names. KILL leaves a pool paused.
for name in "$@"; do attempt console 3 -c "KILL \"$name\"" -c "RESUME \"$name\""; done
ok
