# Runs in a helper pod: reports the last oplog entry in the data directory below one of the mount paths in the arguments.
dir=
for mount; do
  for found in "$mount"/WiredTiger "$mount"/*/WiredTiger "$mount"/*/*/WiredTiger; do
    if [ -e "$found" ]; then dir=${found%/*} && break 2; fi
  done
done
if [ -z "$dir" ]; then report empty; fi
start_standalone_as_found "$dir"
# shellcheck disable=SC2016 # JavaScript
attempt evaluate '
var local = logIn().getSiblingDB("local"), last = local.getCollection("oplog.rs").find().sort({$natural: -1}).limit(1).toArray()[0];
if (local.getCollection("replset.minvalid").findOne({doingInitialSync: true})) last = null;
var ts = last && last.ts;
print("position " + (last ? "term " + Number(last.t || 0) + ", " + (isMongosh ? ts.getHighBits() + ":" + ts.getLowBits() : ts.t + ":" + ts.i) : "empty"));'
stop_standalone
report "${output##*position }"
