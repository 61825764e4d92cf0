# Runs in a helper pod: makes an empty data directory that of a member which needs a state transfer, so that no start script founds a cluster
# with it. $1 is a file with the output of `describe.sh`.
wait_for_input "$1"
read -r _ _ dir <"$1" || [ -n "$dir" ]
dir=${dir%/} as_owner=
if [ -e "$dir/ibdata1" ]; then failed "$dir is not empty"; fi
mkdir -p "$dir/mysql"
save_state "$no_history" -1 0
if [ "$(id -u)" = 0 ]; then chown -R mysql: "$dir"; fi
ok
