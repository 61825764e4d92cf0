# Makes the primary list the host $1 with the settings $2 (JSON), or, without settings, no longer list it.
change '
var host = run(logIn(), {isMaster: 1}).primary;
if (!host) throw new Error("the replica set has no primary");
var primary = logIn(host), config = run(primary, {replSetGetConfig: 1}).config;
var others = config.members.filter(member => member.host !== args[0]), isListed = others.length < config.members.length;
if (isListed !== Boolean(args[1])) {
  var unusedId = Math.max.apply(null, others.map(member => member._id)) + 1;
  config.members = args[1] ? others.concat(Object.assign({_id: unusedId}, JSON.parse(args[1]), {host: args[0]})) : others;
  config.version++;
  run(primary, {replSetReconfig: config, maxTimeMS: 30000});
}' "$@"
