# A file of a binary log begins with an event that describes it, and a replica copies that event to each file of its relay log.
# Its time and its server_id identify the file, and with it the database: MariaDB has no other identity, and GTIDs repeat.
# https://mariadb.com/kb/en/2-binlog-event-header/

# Reads the header of the event at the offset $2 of the file $1. Sets $event_length, and $file_id if it is such an event.
# Fails at the end of the file.
read_event() {
  # shellcheck disable=SC2046 # a word for each byte
  set -- $(od -An -v -tx1 -j "$2" -N 13 "$1" 2>/dev/null)
  [ "$#" = 13 ] || return 1
  event_length=$((0x${13}${12}${11}${10})) file_id=
  if [ "$5" = 0f ]; then file_id=$1$2$3$4$6$7$8$9; fi
}
