# Creates empty files in the data directory, unless they exist: NAME...
directory=$(sql 'SELECT @@datadir;')
for name; do
  if [ -e "$directory/$name" ]; then continue; fi
  : >"$directory/$name"
  if [ "$(id -u)" = 0 ]; then chown "$(stat -c %u:%g "$directory")" "$directory/$name"; fi
done
ok
