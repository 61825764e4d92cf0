# Gives the only member of a replica set the DNS name of its pod. Some versions refuse replSetGetConfig in this state.
# With several members, a forced configuration could discard writes.
[ -n "${own_host-}" ] || failed "the pod has no DNS name"
evaluate '
var server = logIn(), config = server.getSiblingDB("local").system.replset.findOne();
if (config.members.length !== 1) throw new Error("the replica set has several members");
config.members[0].host = args[0] + ":" + config.members[0].host.split(":").pop();
run(server, {replSetReconfig: config, force: true});
print("the member is at " + config.members[0].host);' "$own_host"
