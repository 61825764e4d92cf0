# Gives the member in a pod the vote and the priority that `force.sh` has taken. Majority writes would wait for one that still syncs.
change '
var pod = args[0];
var host = run(logIn(), {isMaster: 1}).primary;
if (!host) throw new Error("the replica set has no primary");
var primary = logIn(host), config = run(primary, {replSetGetConfig: 1}).config;
var member = config.members.find(member => member.host.split(/[.:]/)[0] === pod && member.tags["kubectl-stateful"]);
if (member) {
  var state = run(primary, {replSetGetStatus: 1}).members.find(one => one.name === member.host).stateStr;
  if (state !== "SECONDARY") throw new Error(pod + " is in the state " + state);
  var saved = member.tags["kubectl-stateful"].split(" ").map(Number);
  delete member.tags["kubectl-stateful"];
  Object.assign(member, {votes: saved[0], priority: saved[1]});
  config.version++;
  run(primary, {replSetReconfig: config, maxTimeMS: 30000});
}' "$@"
