# Makes a standby stream from another primary. $1 host, $2 port, $3 its slot there or empty.
now=$(on -c 'SHOW primary_conninfo')
conninfo=$(lead "$now" "host='$1' hostaddr='' port='$2'")
if [ -z "$conninfo" ]; then failed "primary_conninfo cannot be changed: it is a URI, or too long"; fi
put primary_conninfo "$conninfo"
put primary_slot_name "$3"
reload
ok
