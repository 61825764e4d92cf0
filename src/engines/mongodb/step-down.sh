# Hands the role of the local primary to the candidate, whose rivals are frozen.
output=$(evaluate '
var staysFrozen = args[0] === "freeze", candidateHost = args[1], rivals = args.slice(2);
var local = logIn(), candidate = logIn(candidateHost), frozen = [];
for (var host of rivals) frozen.push(logIn(host));
try {
  if (isPrimary(local)) {
    // Writes block while it waits for the candidate. Before 4.2 it closes this connection.
    try { run(local, {replSetStepDown: staysFrozen ? 86400 : 60, secondaryCatchUpPeriodSecs: 4}); }
    catch (error) { if (isPrimary(local = logIn())) throw error; }
  }
  // Without the handover, nobody calls an election for ten seconds. A call while one is under way fails, and does no harm.
  for (var polls = 1; !isPrimary(candidate); polls++) {
    if (polls > 150) throw new Error(candidateHost + " was not elected");
    if (polls % 10 === 0) try { run(candidate, {replSetStepUp: 1}); } catch (error) {}
    sleep(100);
  }
  if (staysFrozen) local = null;
} finally {
  // A primary refuses this, and every freeze expires.
  for (var member of frozen.concat(local ? [local] : [])) try { run(member, {replSetFreeze: 0}); } catch (error) {}
}' "$@" 2>&1) || failed "$output"
ok
