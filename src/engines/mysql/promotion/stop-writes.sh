# Fences the primary in an exchange of volumes. Unless $persistence is "persist", the next start is
# as read-only as the configuration of its pod.
persistence=$1

if [ "$persistence" != persist ] && [ "$family" = mysql ]; then
  forget_read_only
  set_read_only='SET GLOBAL super_read_only = ON' set_writable='SET GLOBAL read_only = OFF'
fi
fence
# The next server on this data may not open its binary log, which alone knows the last transactions.
if [ "$family" = mariadb ]; then continue_after_last_gtid; fi
ok
