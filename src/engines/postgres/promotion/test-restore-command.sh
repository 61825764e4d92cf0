# Measures how long restore_command needs for a file that does not exist. A promotion asks it for about five such files while writes pause.
# The server runs it, as its own user and in its own directory.
milliseconds=$(sql <<'END'
SELECT format('(%s) </dev/null >/dev/null 2>&1; rm -f pg_wal/kubectl-stateful', replace(replace(replace(replace(
  replace(current_setting('restore_command'), '%%', chr(1)), '%f', 'FFFFFFFF.history'), '%p', 'pg_wal/kubectl-stateful'),
  '%r', repeat('0', 24)), chr(1), '%')) AS command, clock_timestamp() AS started \gset
COPY (SELECT WHERE false) TO PROGRAM :'command';
SELECT (extract(epoch FROM clock_timestamp() - :'started') * 1000)::int;
END
)
if [ "$milliseconds" -gt 2000 ]; then
  failed "restore_command needs $milliseconds ms per file (at most 2000), and writes would pause five times as long: repair or unset it first"
fi
ok
