# Sets the running values that `save.sh` has saved, unless the template of this pod has changed them since.
if [ ! -e "$saved_file" ]; then ok; fi

# A start script may first run a server that clients cannot reach, as that of Bitnami does for an upgrade. The values would end with
# that server. One that is process 1, or has run for long, is the final one, behind a proxy.
case $start_options in *__skip_networking* | *__bind_address=127.* | *__bind_address=localhost*)
  is_temporary=$(sql "SHOW GLOBAL STATUS WHERE Variable_name = 'Uptime' AND Value < 240
    AND (@@skip_networking OR @@bind_address IN ('127.0.0.1', 'localhost'));")
  case $(cat /proc/1/comm) in mysqld | mariadbd) is_temporary= ;; esac
  if [ -n "$is_temporary" ]; then again "its server accepts only local connections so far"; fi ;;
esac

names=
while read -r record _; do
  split_record "$record"
  names="$names $name"
done <"$saved_file"
# Writes may be paused. If the present values cannot be read, all saved ones are set.
present=$(get_records 3>/dev/null) || present=

missing='' replaced='' differs=''
while read -r record saved_by saved_option; do
  name=${record%%,*} saved_value=${record#*,*,}
  current=$(printf '%s\n' "$present" | values_of "$name,")
  # A value that equals the default is set too: the last step would take it for lost.
  case $current in default,*) ;; *",${saved_value%,*},"*) continue ;; esac
  new_option=$(option_for "$name")
  if [ "$saved_by" = "$pod" ] && [ -n "$new_option" ] && [ "$new_option" != "$saved_option" ]; then
    replaced="$replaced $name"
  else
    missing="$missing $record"
    case $current in *",${saved_value%,*},"*) ;; *) differs=yes ;; esac
  fi
done <"$saved_file"

set_in_memory() { try_sql "SET GLOBAL $name = $running"; }
set_records set_in_memory "$missing"
# A session keeps the values that it has copied at its start, and a pool keeps its sessions.
if [ -n "$differs" ]; then (disconnect) >/dev/null 3>&1 || true; fi
rm "$saved_file"
if [ -n "$replaced$rejected" ]; then ok "warning: the configuration of the pod replaces SET GLOBAL of$replaced$rejected"; fi
ok
