# Sets $first to the first file of the binary log since `hand-over.sh`. It is saved at once, before it can be purged.
datadir=$(sql 'SELECT @@datadir;')
before=$datadir/.kubectl-stateful-before saved=$datadir/.kubectl-stateful-start
if [ ! -s "$saved" ]; then
  if [ ! -e "$before" ]; then failed "it has not started with the data of the candidate"; fi
  known=" $(tr '\t\n' '  ' <"$before")"
  logs=$(sql 'SHOW BINARY LOGS;')
  printf '%s\n' "$logs" | while read -r name _; do
    case $known in *" $name "*) ;; *) echo "$name" && break ;; esac
  done >"$saved"
fi
read -r first <"$saved" || failed "it has no new binary log"
rm -f "$before"
