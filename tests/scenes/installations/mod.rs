//! Healthy installations of charts and operators (`tests/installations`) are shown as healthy.

mod answers;
mod format;
mod login;

use serde_json::Value;

use self::answers::Member;
use self::format::{Database, Installation};
use crate::controllers::name_of;
use crate::scene::Scene;

/// The real scripts run for the logins. That of MySQL searches all processes of this machine for
/// its server, which is slow under load.
const PROBE_TIMEOUT: &str = "--probe-timeout=40s";

/// Answers the probes in the container of the server, and of its sentinel.
fn serve(installation: &Installation, scene: &Scene) {
    let members = |database: &Database| (database.answers, Member::all(scene, &database.sets));
    let databases: Vec<_> = installation.databases.iter().map(members).collect();
    let (servers, passwords) = (installation.servers.clone(), installation.passwords.clone());
    scene.exec(move |cluster, call| {
        let position =
            |members: &[Member]| members.iter().position(|member| member.pod == call.pod);
        let (kind, members, own) = databases
            .iter()
            .find_map(|(kind, members)| Some((kind, members, position(members)?)))?;
        let set = &members[own].set;
        if call.args() == ["sentinel"] {
            return (call.container == "sentinel")
                .then(|| answers::answer(kind, members, own, call))?;
        }
        let pod = cluster.find(&format!("pods/{}", call.pod))?;
        let server = pod["spec"]["containers"]
            .as_array()?
            .iter()
            .find(|one| one["name"] == call.container)?;
        if let Some(variable) = passwords.get(set).filter(|_| call.ordinal() == 0)
            && !call.argv[2].contains("/patroni")
            && !login::passes_password(call, server, variable)
        {
            return crate::exec::fails(&format!("the client did not get {variable}"));
        }
        (call.container == servers[set]).then(|| answers::answer(kind, members, own, call))?
    });
}

/// The facts of a line `expect`, and the sorted names of the StatefulSets.
fn facts(reports: &[Value]) -> (String, Vec<&str>) {
    let head = &reports[0]["head"];
    let rows: Vec<&Value> = reports
        .iter()
        .flat_map(|report| report["rows"].as_array().unwrap())
        .collect();
    let count = |is: fn(&Value) -> bool| rows.iter().filter(|row| is(row)).count();
    let primaries = rows.iter().filter(|row| row["role"]["value"] == "primary");
    let primaries: Vec<String> = primaries
        .map(|row| format!("primary={} ", row["pod"].as_str().unwrap()))
        .collect();
    let facts = format!(
        "engine={} members={} {}safe={}",
        head["engine"]["engine"].as_str().unwrap(),
        count(|row| row["role"]["value"].is_string()),
        primaries.concat(),
        count(|row| row["safe"]["answer"] == "yes"),
    );
    let mut names: Vec<&str> = reports
        .iter()
        .map(|report| report["head"]["name"].as_str().unwrap())
        .collect();
    names.sort_unstable();
    (facts, names)
}

/// Returns the screens on which something is wrong.
fn wrong_screens(installation: &Installation) -> Vec<String> {
    let scene = installation.install();
    serve(installation, &scene);
    let mut wrong = Vec::new();
    let mut check = |args: &[&str], is_right: &dyn Fn(&[Value]) -> bool| {
        let output = scene.run(&[args, &["--check", "-o", "json", PROBE_TIMEOUT]].concat());
        let list: Value = serde_json::from_str(&output.stdout)
            .unwrap_or_else(|error| panic!("{error}: {output:?}"));
        let reports = list["items"].as_array().unwrap();
        let mut findings = reports
            .iter()
            .flat_map(|report| report["findings"].as_array().unwrap());
        // A member that cannot be queried is not examined.
        let code = if findings
            .clone()
            .any(|finding| finding["code"] == "credentials-missing")
        {
            8
        } else {
            0
        };
        if output.code != Some(code)
            || findings.any(|finding| finding["severity"] != "note")
            || !is_right(reports)
        {
            let screen = scene.run(args).stdout;
            wrong.push(format!(
                "== {}: {args:?} shows {:?}\n{screen}",
                installation.name,
                facts(reports)
            ));
        }
    };
    for database in &installation.databases {
        let mut sets = database.sets.clone();
        sets.sort_unstable();
        let expected = (database.expected.clone(), sets);
        check(&["status", database.sets.last().unwrap()], &|reports| {
            facts(reports) == expected
        });
    }
    for set in installation
        .sets
        .iter()
        .map(name_of)
        .filter(|set| !installation.servers.contains_key(*set))
    {
        check(
            &["status", set],
            &|reports| matches!(reports, [only] if only["head"]["engine"]["engine"] == "generic"),
        );
    }
    check(&["status"], &|reports| {
        reports.len() == installation.sets.len()
    });
    wrong.extend(
        installation
            .databases
            .iter()
            .filter_map(|database| wrong_restart(&scene, database)),
    );
    wrong
}

/// Plans a restart with the overrides of an outage. It must restart every member, and the primary
/// last.
fn wrong_restart(scene: &Scene, database: &Database) -> Option<String> {
    let allowed = "downtime,data-loss,redundancy,revert,split-brain,unknown-role";
    let output = scene.run(&[
        "restart",
        database.sets[0],
        "--allow",
        allowed,
        "--unverified",
        "--dry-run",
        PROBE_TIMEOUT,
    ]);
    let restarted: Vec<&str> = output
        .stdout
        .lines()
        .filter_map(|line| Some(line.split_once("  restart ")?.1))
        .collect();
    let fact = |name: &str| {
        database
            .expected
            .split(' ')
            .find_map(|fact| fact.strip_prefix(name))
    };
    let is_right = output.code == Some(0)
        && fact("members=")
            .is_some_and(|members| members == "0" || members == restarted.len().to_string())
        && fact("primary=").is_none_or(|primary| {
            restarted
                .last()
                .is_some_and(|last| last.starts_with(primary))
        });
    // One chart gives no access to its master, and the recorded master of another one lists other
    // addresses.
    let is_unknown = output.code == Some(4)
        && ["no credentials", "must list the candidate"]
            .iter()
            .any(|why| output.contains(why));
    (!is_right && !is_unknown).then(|| format!("== restart of {}: {output:?}", database.sets[0]))
}

#[track_caller]
fn assert_healthy(text: &'static str, number: usize) {
    let all: Vec<Installation> = Installation::all(text).collect();
    assert_eq!(all.len(), number);
    let wrong: Vec<String> = all.iter().flat_map(wrong_screens).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn charts_of_bitnami_are_healthy() {
    assert_healthy(include_str!("../../installations/bitnami.txt"), 24);
}

#[test]
fn other_charts_are_healthy() {
    assert_healthy(include_str!("../../installations/charts.txt"), 19);
}

#[test]
fn clusters_of_operators_are_healthy() {
    assert_healthy(include_str!("../../installations/operators.txt"), 16);
}

#[test]
fn promote_prints_the_way_of_an_operator_with_the_names_of_this_database() {
    for (name, command) in [
        (
            "mysql-operator",
            "kubectl stateful exec orders-1 -n shop -- become-group-primary",
        ),
        ("percona-mysql", "kubectl delete pod orders-mysql-0 -n shop"),
        (
            "crunchy-pgo",
            concat!(
                r#""targetInstance":"orders-main-zt9c"}}}}' && kubectl annotate "#,
                "postgrescluster orders -n shop"
            ),
        ),
    ] {
        let mut all = Installation::all(include_str!("../../installations/operators.txt"));
        let installation = all.find(|one| one.name == name).unwrap();
        let scene = installation.install();
        serve(&installation, &scene);
        let refused = scene
            .run(&["promote", installation.databases[0].sets[0], "--dry-run"])
            .expect_exit(4);
        assert!(refused.contains(command), "{refused:?}");
    }
}
