# Precedes `fence.sh` in an exchange of volumes. Unless $persistence is "persist", the next start is
# as read-only as the configuration of its pod.
persistence=$1

if [ "$persistence" != persist ] && [ "$family" = mysql ]; then
  forget_read_only
  set_read_only='SET GLOBAL super_read_only = ON' set_writable='SET GLOBAL read_only = OFF'
fi
select_executed='SELECT 1' is_exchange=yes
