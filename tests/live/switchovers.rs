//! Many switchovers of PostgreSQL in a row, while clients write and test writes check which members are writable.

use crate::postgres::start;
use crate::promote::{assert_nothing_lost, wait_for_primary};
use crate::support::{BackgroundLoops, Namespace, find_split_brain, proves, there_and_back};

/// Number of switchovers, unless `KUBECTL_STATEFUL_SWITCHOVERS` is set.
const SWITCHOVERS: usize = 4;

/// Starts clients that write through the Service, and test writes on every member, from inside a pod that is not restarted. `pause` is in
/// seconds.
pub(crate) fn watch(namespace: &Namespace, pause: f32) -> BackgroundLoops<'_> {
    namespace.sql("db-0", "CREATE TABLE written (n bigint PRIMARY KEY); CREATE TABLE tried (pod text)");
    let loops = BackgroundLoops { namespace, pod: "db-2", container: "postgres" };
    let psql = "PGPASSWORD=$POSTGRES_PASSWORD PGCONNECT_TIMEOUT=1 psql -d postgres -U postgres -XAtq";
    loops.write(&format!("{psql} -h db-rw"), "INSERT INTO written VALUES ($n) RETURNING n;");
    loops.try_writes_of_postgres(["db-0", "db-1", "db-2"], psql, "db", pause);
    loops.until_written(20);
    loops
}

#[test]
fn many_switchovers_lose_no_write_and_have_one_primary_at_a_time() {
    let namespace = Namespace::new("promote-many");
    start(&namespace);
    let loops = watch(&namespace, 0.05);
    let mut pauses = Vec::new();
    let turns = there_and_back("db-0", "db-1", SWITCHOVERS);
    for (from, to) in turns.iter().copied() {
        let done = namespace.changes(&["promote", "db", "--to", to, "--expected-primary", from, "--yes"]).combined();
        let pause =
            done.split("paused for at most ").nth(1).and_then(|rest| rest.split(" s").next()?.parse::<f64>().ok());
        pauses.push(pause.unwrap_or_else(|| panic!("no pause: {done}")));
        loops.until_written(5);
        // A new pod has no restart back-off: the tenth restart would be delayed by five minutes.
        namespace.kubectl(&["delete", "pod", from, "--wait=true"]).ok();
        wait_for_primary(&namespace, to);
    }
    loops.end();
    let (seen, acknowledged) = (loops.seen(), loops.acknowledged());
    assert_eq!(find_split_brain(&seen), None);
    assert_nothing_lost(&namespace, "db-0", &acknowledged);
    let conninfo = namespace.sql("db-2", "SHOW primary_conninfo");
    assert_eq!(conninfo.matches("host=").count(), 1, "its connection string does not grow");
    pauses.sort_by(f64::total_cmp);
    proves(format!(
        "{} switchovers: all {} acknowledged writes exist, {} test writes found one primary at a time; pauses {:.1} to {:.1} s",
        turns.len(),
        acknowledged.len(),
        seen.lines().count(),
        pauses[0],
        pauses[pauses.len() - 1]
    ));
}
