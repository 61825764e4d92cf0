# Waits for a stopped primary to restart as a standby. If it accepts writes, it is stopped at once.
if [ "$standby" = true ]; then ok; fi
: >"$dir/standby.signal"
own "$dir/standby.signal"
kill -QUIT "$(head -n 1 "$dir/postmaster.pid")"
failed "RESTARTED AS A SECOND PRIMARY, AND STOPPED: its startup removes standby.signal; writes that it accepted are not on the new primary"
