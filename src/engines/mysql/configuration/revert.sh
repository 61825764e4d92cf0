# Sets the records that `import.sh` has kept.
kill_earlier_scripts
if [ ! -e "$earlier_file" ]; then ok; fi
earlier=$(cat "$earlier_file")
set_records set_both "$earlier"
rm "$earlier_file"
if [ -n "$rejected" ]; then ok "warning: not reverted:$rejected"; fi
ok
