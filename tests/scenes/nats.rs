//! NATS: quorum of streams.

use serde_json::{Value, json};

use crate::cluster::merge;
use crate::exec::prints;
use crate::recorded;
use crate::report::row;
use crate::scene::Scene;

/// Four recorded servers with stream ORDERS: its three replicas are on nats-0 to nats-2, its leader
/// is nats-0. `change` can change the accounts in the output of each server.
fn servers(change: impl Fn(&str, &mut Vec<Value>) + Send + 'static) -> Scene {
    let scene = Scene::new("nats", "nats:2.10.27-alpine", 4);
    scene.exec(move |_, call| {
        let ["nats"] = call.args()[..] else {
            return None;
        };
        let recording = recorded(&format!("nats/2.10.27/four-{}.txt", call.pod));
        let (server, rest) = recording.split_once("# streams\n")?;
        let (streams, system) = rest.split_once("# system\n")?;
        let mut streams: Value = serde_json::from_str(streams).unwrap();
        if let Some(accounts) = streams["account_details"].as_array_mut() {
            for account in accounts.iter_mut() {
                account["stream_detail"]
                    .as_array_mut()
                    .unwrap()
                    .retain(|stream| stream["name"] == "ORDERS");
            }
            change(&call.pod, accounts);
        }
        prints(format!(
            "{server}# streams\n{streams:#}\n# system\n{system}"
        ))
    });
    scene
}

#[test]
fn member_of_a_stream_with_two_replicas_is_not_safe_to_stop() {
    let scene = servers(|pod, accounts| match pod {
        "nats-2" => accounts.clear(),
        _ => {
            for stream in accounts
                .iter_mut()
                .flat_map(|account| account["stream_detail"].as_array_mut().unwrap())
            {
                stream["config"]["num_replicas"] = json!(2);
                stream["cluster"]["replicas"]
                    .as_array_mut()
                    .unwrap()
                    .retain(|replica| replica["name"] != "nats-2");
            }
        }
    });
    let report = scene.status("nats");
    assert_eq!(
        row(&report, "nats-2")["safe"]["answer"],
        "yes",
        "nats-2 has no stream: {report:#}"
    );
    // A stream with two replicas needs both for its quorum.
    let safe = &row(&report, "nats-1")["safe"];
    assert_eq!(
        safe["answer"], "no",
        "a member of a stream with two replicas is safe to stop: {safe:?}"
    );
}

#[test]
fn streams_of_the_same_name_in_two_accounts_are_distinguished() {
    let scene = servers(|_, accounts| {
        // The replicas of the second account's stream lag.
        let Some(mut other) = accounts.first().cloned() else {
            return;
        };
        other["name"] = json!("B");
        for stream in other["stream_detail"].as_array_mut().unwrap() {
            for replica in stream["cluster"]["replicas"].as_array_mut().unwrap() {
                merge(replica, &json!({"current": false, "lag": 90000}));
            }
        }
        accounts.push(other);
    });
    let report = scene.status("nats");
    let safe = &row(&report, "nats-0")["safe"];
    assert_eq!(
        safe["answer"], "no",
        "streams of the same name in two accounts are confused: {safe:?}"
    );
}

#[test]
fn server_that_has_disabled_jetstream_may_still_have_streams() {
    let scene = Scene::new("nats", "nats:2.10.27-alpine", 4);
    scene.exec(|_, call| {
        let recording = recorded(&format!("nats/2.10.27/four-{}.txt", call.pod));
        let (server, rest) = recording.split_once("# streams\n")?;
        let disabled = format!(
            "{server}# streams\n{{\"disabled\": true}}\n# system\n{}",
            rest.split_once("# system\n")?.1
        );
        prints(if call.pod == "nats-3" {
            disabled
        } else {
            recording
        })
    });
    assert_eq!(
        row(&scene.status("nats"), "nats-3")["safe"]["answer"],
        "unknown"
    );
    let refused = scene
        .run(&[
            "scale-down",
            "nats",
            "--by",
            "1",
            "--delete-pvcs",
            "--dry-run",
        ])
        .expect_exit(4);
    assert!(refused.contains("JetStream is disabled"), "{refused:?}");
}

#[test]
fn server_is_not_stopped_if_the_others_could_not_remove_it() {
    let scene = Scene::new("nats", "nats:2.10.27-alpine", 3);
    // nats-3 is down, and still a voter.
    scene.exec(|_, call| {
        let recording = recorded(&format!("nats/2.10.27/four-{}.txt", call.pod));
        let (server, rest) = recording
            .strip_prefix("# server\n")?
            .split_once("# streams\n")?;
        let mut server: Value = serde_json::from_str(server).unwrap();
        let voters = server["jetstream"]["meta"]
            .get_mut("replicas")
            .and_then(Value::as_array_mut);
        for voter in voters
            .into_iter()
            .flatten()
            .filter(|voter| voter["name"] == "nats-3")
        {
            voter["offline"] = json!(true);
        }
        prints(format!(
            "# server\n{server:#}\n# streams\n{{}}\n# system\n{}",
            rest.split_once("# system\n")?.1
        ))
    });
    let refused = scene
        .run(&["scale-down", "nats", "--by", "1", "--dry-run"])
        .expect_exit(4);
    assert!(
        refused.contains("2 of 4 voters would remain"),
        "{refused:?}"
    );
}
