# Makes the primary list a member with these settings (JSON), or, without settings, no longer list it.
change '
var memberHost = args[0], settings = args[1];
var host = run(logIn(), {isMaster: 1}).primary;
if (!host) throw new Error("the replica set has no primary");
var primary = logIn(host), config = run(primary, {replSetGetConfig: 1}).config;
var others = config.members.filter(member => member.host !== memberHost), isListed = others.length < config.members.length;
if (isListed !== Boolean(settings)) {
  var unusedId = Math.max.apply(null, others.map(member => member._id)) + 1;
  config.members = settings ? others.concat(Object.assign({_id: unusedId}, JSON.parse(settings), {host: memberHost})) : others;
  config.version++;
  run(primary, {replSetReconfig: config, maxTimeMS: 30000});
}' "$@"
