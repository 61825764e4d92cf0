# Lets the member $1 stand for election, and keeps the other arguments from that for a minute.
change '
for (var at = 0; at < args.length; at++) run(logIn(args[at]), {replSetFreeze: at === 0 ? 0 : 60});
// The primary hands over to a member that it takes for electable, and hears of the freeze with the next heartbeat.
sleep(3000);' "$@"
