# Runs in a helper pod. The default name of the relay logs begins with that of the host, which changes from $old to $new.
old=$1 new=$2
shift 2
find_data_directory "$@"
for index in "$dir/$old"-relay-bin*.index; do
  if [ -e "$index" ]; then replace "$new${index#"$dir/$old"}" <"$index" && rm "$index"; fi
done
ok
