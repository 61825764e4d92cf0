# Runs in a helper pod. With "found", the next start restores a Primary Component of this member alone, whatever options the template passes;
# Galera overwrites both files once another member joins. With "join", no start script takes it for the last member of its cluster.
role=$1
shift
find_data_directory "$@"
if [ -z "$dir" ]; then failed "its data directory was not found"; fi
history=$(saved uuid) number=$(saved seqno)
if [ "$role" = join ]; then
  rm -f "$dir/gvwstate.dat"
  save_state "$history" "$number" 0
  ok
fi
read -r own </proc/sys/kernel/random/uuid
printf 'my_uuid: %s\n#vwbeg\nview_id: 3 %s 1\nbootstrap: 0\nmember: %s 0\n#vwend\n' "$own" "$own" "$own" | replace gvwstate.dat
save_state "$history" "$number" 1
ok
