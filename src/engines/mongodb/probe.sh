# Queries the local member.
if [ "${first_login-}" = rejected ]; then password=; fi
# shellcheck disable=SC2016 # JavaScript
output=$(evaluate '
var server = logIn();
// A member gets its users only with its initial sync.
if (isLockedOut(server) && (isPrimary(server) || run(server, {isMaster: 1}).secondary)) print("locked out");
function plain(key, value) { return value && value.$numberLong ? Number(value.$numberLong) : value; }
function printSection(name, command, pick) {
  try {
    var value = pick(run(server, command));
    print("# " + name + "\n" + (isMongosh ? EJSON.stringify(value) : JSON.stringify(value, plain)));
  } catch (error) {}
}
printSection("hello", {isMaster: 1}, reply => reply);
printSection("status", {replSetGetStatus: 1}, reply => reply);
printSection("configuration", {replSetGetConfig: 1}, reply => reply.config);
printSection("version", {buildInfo: 1}, reply => reply.version);
printSection("connections", {serverStatus: 1}, reply => reply.connections.current);
print("# end");') || failed "$output"
case ${output%%'# '*} in *'locked out'*) echo 'the first login was rejected' >&2 ;; esac
# The shells print their warnings and errors on stdout.
printf '# %s\n' "${output#*'# '}"
