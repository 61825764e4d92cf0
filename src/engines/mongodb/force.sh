# Makes the local member the primary of the members that run: itself, those in the pods in the arguments, and arbiters.
change '
var server = logIn(), status = run(server, {replSetGetStatus: 1}), config = run(server, {replSetGetConfig: 1}).config;
var stateOf = member => status.members.find(one => one.name === member.host), isChanged = false;
var isUp = member => stateOf(member).health === 1;
var arbiters = config.members.filter(member => member.arbiterOnly && !isUp(member));
for (var member of config.members = config.members.filter(member => arbiters.indexOf(member) < 0)) {
  var runs = member.arbiterOnly || args.indexOf(member.host.split(/[.:]/)[0]) >= 0 && isUp(member);
  if (stateOf(member).self && !(member.priority > 0)) {
    Object.assign(member, {priority: 1, votes: 1, hidden: false});
    for (var delay of ["slaveDelay", "secondaryDelaySecs"]) delete member[delay];
    isChanged = true;
  } else if (!stateOf(member).self && !runs && member.votes > 0) {
    member.tags = Object.assign({}, member.tags, {"kubectl-stateful": member.votes + " " + member.priority});
    Object.assign(member, {priority: 0, votes: 0});
    isChanged = true;
  }
}
if (isChanged || arbiters.length > 0) run(server, {replSetReconfig: config, force: true});
if (!isPrimary(server)) try { run(server, {replSetStepUp: 1}); } catch (error) {}' "$@"
