# Configures the data of the primary to start in place of the candidate. Reads the candidate's
# primary_conninfo from stdin. $conninfo_action is "copy" if that is on the candidate's volume, and
# not from its template. $slot is its slot, if that is on its volume.
conninfo_action=$1 slot=$2

receive
require_no_recovery_target
if [ "$conninfo_action" = copy ]; then
  from_hex "$received"
  save_setting primary_conninfo
  set_settings primary_conninfo "$decoded"
fi
if [ -n "$slot" ]; then
  save_setting primary_slot_name
  set_settings primary_slot_name "$slot"
fi
# In case a start script removes standby.signal. It takes effect with the restart.
save_setting default_transaction_read_only
set_settings default_transaction_read_only on
signal_standby
ok
