# Configures a failed MariaDB primary to start read-only through an option file in the server's home
# directory, which is its data directory. $input_file has the output of `describe.sh` from the new
# primary. Runs in a helper pod.
input_file=$1

wait_for_input "$input_file"
read -r _ _ dir <"$input_file" || [ -n "$dir" ]
dir=${dir%/}
if [ ! -d "$dir/mysql" ]; then failed "no MariaDB data found in $dir"; fi
add_read_only_option "$dir"
sync -f "$dir" || sync
ok
