# Sets the given entries to the records on the standard input, and keeps the earlier ones for `revert.sh`.
take_names "$@"
receive_records

earlier=
if [ -e "$earlier_file" ]; then earlier=$(cat "$earlier_file"); fi
present=$(get_records)
for record in $present; do
  case $earlier in *" ${record%%,*},"*) ;; *) earlier="$earlier $record" ;; esac
done
write_file "$earlier_file" "$earlier"

# A replica that was filled from a backup has enabled events, which only its stopped scheduler keeps from running.
case "$names " in *' event_scheduler '*) suspend_events_of_replica "@@event_scheduler <> 'ON'" ;; esac
set_records set_both "$received"
if [ -n "$rejected" ]; then failed "the server rejects$rejected: make it equal on both members by hand"; fi
ok
