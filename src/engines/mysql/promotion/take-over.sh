# Follows `start-position.sh`: makes the server writable, unless its pod has started it so.
is_read_only=$(sql 'SELECT @@GLOBAL.read_only;')
case $is_read_only in 0 | OFF) ;; *) make_writable ;; esac
ok
