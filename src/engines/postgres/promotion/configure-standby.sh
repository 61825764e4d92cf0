# Configures the primary to restart as a standby. Reads the candidate's primary_conninfo from stdin.
# $slot is its slot on the new primary, or empty. $switchover_path is "fast" if the new primary will
# not wait for the restart.
primary_host=$1 primary_port=$2 standby_name=$3 slot=$4 switchover_path=$5

receive
if [ -z "$received" ]; then failed "the candidate has no primary_conninfo"; fi
from_hex "$received"
conninfo=$(rewrite_conninfo "$decoded" "host='$primary_host' hostaddr='' port='$primary_port' application_name='$standby_name'")
if [ -z "$conninfo" ]; then failed "the candidate's primary_conninfo cannot be changed: it is a URI, or too long"; fi
require_no_recovery_target
# Test the connection as the WAL receiver will make it: without this script's password and options.
CONNINFO="$conninfo replication=true" connect <<'END' || failed
\setenv PGPASSWORD
\setenv PGOPTIONS
\set conninfo `printf %s "$CONNINFO"`
\connect :conninfo
IDENTIFY_SYSTEM;
END
for name in primary_conninfo primary_slot_name default_transaction_read_only; do save_setting "$name"; done
set_settings primary_conninfo "$conninfo" primary_slot_name "$slot"
# If the container's startup removes standby.signal after the switchover, this keeps clients from writing to a second primary,
# unless they override it. It takes effect with the restart.
if [ "$switchover_path" = fast ]; then set_settings default_transaction_read_only on; fi
signal_standby
ok
