# Waits for a stopped primary to restart as a standby. If it accepts writes, it is stopped immediately.
if [ "$is_standby" = true ]; then ok; fi
: >"$dir/standby.signal"
chown_to_server "$dir/standby.signal"
kill -QUIT "$(head -n 1 "$dir/postmaster.pid")"
failed "the old primary RESTARTED AS A SECOND PRIMARY and was shut down: the container removes standby.signal at startup; any writes since that restart are missing on the new primary"
