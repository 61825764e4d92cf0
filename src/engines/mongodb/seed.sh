# Runs in a helper pod: makes an empty data directory that of a member of the replica set
# $replica_set, so that no start script can initiate another one. The member gets the real
# configuration with the first heartbeat, and then the data. $input_file is a file with the output
# of `describe.sh`.
input_file=$1 replica_set=$2

wait_for_input "$input_file"
read -r owner per_database for_indexes dir <"$input_file" || [ -n "$dir" ]
mkdir -p "$dir"
start_standalone "$dir" "$per_database" "$for_indexes" "$owner"
attempt evaluate '
var local = logIn().getSiblingDB("local"), config = {_id: args[0], version: 1, protocolVersion: 1, members: [{_id: 0, host: "seed.invalid:27017"}]};
// Of two configurations with the same version, that of the later term wins. Terms exist since 4.4.
var version = run(local, {buildInfo: 1}).versionArray;
if (version[0] * 10 + version[1] >= 44) config.term = NumberLong("0");
if (!local.getCollection("system.replset").findOne()) run(local, {insert: "system.replset", documents: [config]});' "$replica_set"
stop_standalone
ok
