# Sets $dir to the data directory below one of the mount paths in the arguments; it stays empty without one. $as_owner are the options with
# which a server runs as the owner of its files.
find_data_directory() {
  dir='' as_owner=''
  for mount; do
    for found in "$mount"/ibdata1 "$mount"/*/ibdata1 "$mount"/*/*/ibdata1; do
      if [ -e "$found" ]; then dir=${found%/*} && break 2; fi
    done
  done
  if [ -n "$dir" ] && [ "$(id -u)" = 0 ]; then as_owner=--user=$(stat -c %u "$dir/ibdata1"); fi
}
# Replaces a file in the data directory with the standard input.
replace() {
  cat >"$dir/$1.new"
  if [ -n "$as_owner" ]; then chown "$(stat -c %u:%g "$dir/ibdata1")" "$dir/$1.new"; fi
  sync
  mv "$dir/$1.new" "$dir/$1"
}
# Saves the state of Galera: $1 the history, $2 the last transaction, $3 whether a start script may start a cluster with it.
save_state() { printf '# GALERA saved state\nversion: 2.1\nuuid:    %s\nseqno:   %s\nsafe_to_bootstrap: %s\n' "$@" | replace grastate.dat; }
# Prints one value of that state.
saved() { if [ -e "$dir/grastate.dat" ]; then values_of "$1:" <"$dir/grastate.dat" | tr -d ' '; fi; }
no_history=00000000-0000-0000-0000-000000000000
