# Runs in a helper pod: gives an empty volume the configuration of the master, as its replica.
# $input_file has the output of `show-config.sh`.
input_file=$1 config_file=$2 master_host=$3 master_port=$4 member=$5
master_pod=${master_host%%.*}

wait_for_input "$input_file"
config=$(base64 -d <"$input_file")
mkdir -p "${config_file%/*}"
# The address that the master announces is its own.
printf '%s\n' "$config" | while read -r line; do
  case $line in
    replicaof[[:space:]]* | slaveof[[:space:]]*) ;;
    replica-announce-ip*"$master_pod"* | slave-announce-ip*"$master_pod"*) printf '%s\n' "${line%%"$master_pod"*}$member${line#*"$master_pod"}" ;;
    replica-announce-ip* | slave-announce-ip*) ;;
    *) printf '%s\n' "$line" ;;
  esac
done >"$config_file.new"
printf 'replicaof %s %s\n' "$master_host" "$master_port" >>"$config_file.new"
mv "$config_file.new" "$config_file"
sync
ok
