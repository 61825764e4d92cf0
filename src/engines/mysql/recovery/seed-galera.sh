# Runs in a helper pod: makes an empty data directory that of a member which needs a state transfer,
# so that no start script founds a cluster with it. $input_file is a file with the output of
# `describe.sh`.
input_file=$1

wait_for_input "$input_file"
read -r _ _ dir <"$input_file" || [ -n "$dir" ]
dir=${dir%/} as_owner=
if [ -e "$dir/ibdata1" ]; then failed "$dir is not empty"; fi
mkdir -p "$dir/mysql"
save_state "$no_history" -1 0
if [ "$(id -u)" = 0 ]; then chown -R mysql: "$dir"; fi
ok
