# Prints the end of the newest of these files, if it was written since the pod has got its host name.
newest=
for file; do
  # shellcheck disable=SC3013 # dash, bash and BusyBox have it
  if [ -f "$file" ] && [ -s "$file" ] && [ "$file" -nt "${newest:-/etc/hostname}" ]; then newest=$file; fi
done
if [ -n "$newest" ]; then tail -c 65536 "$newest" | tail -n 100; fi
