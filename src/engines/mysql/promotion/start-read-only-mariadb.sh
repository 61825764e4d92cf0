# Configures a failed MariaDB primary to start read-only through an option file in the server's home
# directory, which is its data directory. $input_file has the output of `describe.sh` from the new
# primary. Runs in a helper pod.
input_file=$1

wait_for_input "$input_file"
read -r _ _ dir <"$input_file" || [ -n "$dir" ]
dir=${dir%/}
file=$dir/.my.cnf
if [ ! -d "$dir/mysql" ]; then failed "no MariaDB data found in $dir"; fi
umask 077
{
  if [ -e "$file" ]; then without_read_only_option <"$file"; fi
  printf '%s\n' '# kubectl stateful: failed primary, read-only until it is promoted.' \
    '[mysqld]' 'read_only=ON' '# kubectl stateful: end'
} >"$file.new"
chown "$(stat -c %u:%g "$dir/mysql")" "$file.new"
mv "$file.new" "$file"
sync -f "$dir" || sync
ok
