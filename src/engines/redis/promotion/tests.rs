//! Recorded from Redis 7.0.15, redis-0 the master of redis-1 and redis-2, and from a cluster of
//! Valkey 8.1.1.

use super::super::ENGINE;
use super::super::tests::{NODE, REDIS, SHARD, answers, pods};
use super::METHODS;
use crate::engine_api::{
    FailedPrimary, FailoverDetails, MemberServer, PlanPromotion, ProbeAnswers, Promotion,
    PromotionRequest, Redirect, Rejoin, RepairDetails, RepairRequest, SwitchoverDetails,
    SwitchoverPath,
};
use crate::engines::tests::helper_task;
use crate::engines::tests::probe_stdout;
use crate::model::{
    Answer, ClaimTemplate, ContainerSpec, Known, Meta, ObjectionKind, Pod, PodName, ProbeOutput,
    Rule, Verdict, Workload,
};
use crate::plan::{Effect, EngineCheck, ObjectRef, Step, Undo};

fn with_answers<T>(
    set: &str,
    outputs: &[ProbeOutput],
    f: impl FnOnce(&ProbeAnswers<'_>) -> T,
) -> T {
    let pods = pods(set);
    let pods: Vec<&Pod> = pods.iter().collect();
    let outputs: Vec<&ProbeOutput> = outputs.iter().collect();
    let topology = ENGINE.read(&Workload::default(), &pods, &outputs);
    f(&ProbeAnswers {
        pods: &pods,
        outputs: &outputs,
        topology: &topology,
    })
}

fn member_server(name: &str) -> MemberServer {
    let pod = ObjectRef {
        name: name.to_owned(),
        uid: format!("uid-{name}").as_str().into(),
    };
    let set = name.split('-').next().expect("a set");
    MemberServer {
        pod,
        container: "redis".into(),
        host: Some(format!("{name}.{set}")),
    }
}

fn promotion_for_workload(
    workload: &Workload,
    outputs: &[ProbeOutput],
    from: &str,
    to: &str,
) -> Promotion<SwitchoverDetails> {
    plan_promotion(
        workload,
        outputs,
        from,
        METHODS.switchover,
        &member_server(from),
        to,
    )
}

fn plan_promotion<Primary, Details>(
    workload: &Workload,
    outputs: &[ProbeOutput],
    from: &str,
    method: Option<PlanPromotion<Primary, Details>>,
    old_primary: &Primary,
    to: &str,
) -> Promotion<Details> {
    let set = from.split('-').next().expect("a set");
    let pods = pods(set);
    let others = pods
        .iter()
        .map(|pod| pod.meta.name.as_str())
        .filter(|name| *name != from && *name != to);
    let request = PromotionRequest {
        exchange: None,
        proxy: None,
        workload,
        candidate: member_server(to),
        siblings: others.map(member_server).collect(),
        max_lag_bytes: 0,
        path: SwitchoverPath::Auto,
        unreachable: Vec::new(),
        restart_is_safe: false,
        accepted_loss: None,
        restart_backoff: Known::Value(0),
        replace_pod: None,
    };
    with_answers(set, outputs, |answers| {
        method.expect("a method")(answers, &request, old_primary)
    })
}

fn promotion(outputs: &[ProbeOutput], from: &str, to: &str) -> Promotion<SwitchoverDetails> {
    promotion_for_workload(&on_volumes(), outputs, from, to)
}

/// The answers of the three servers. In the one of `pod`, `from` is replaced with `to`.
fn changed(pod: &str, from: &str, to: &str) -> Vec<ProbeOutput> {
    let text = |name: &str| super::super::tests::text("healthy", name);
    assert!(text(pod).contains(from), "{pod} does not contain {from}");
    let output_of = |name: &&str| {
        if *name == pod {
            text(name).replace(from, to)
        } else {
            text(name)
        }
    };
    REDIS
        .iter()
        .map(|name| probe_stdout(name, "redis", &output_of(name)))
        .collect()
}

fn objections<Details>(promotion: &Promotion<Details>) -> Vec<(&'static str, &str)> {
    promotion
        .objections
        .iter()
        .map(|objection| (objection.rule.code(), objection.reason.as_str()))
        .collect()
}

fn descriptions(steps: &[Step]) -> Vec<String> {
    steps.iter().map(|step| step.effect.to_string()).collect()
}

#[test]
fn failover_command_switches_the_master_and_all_others_replicate_by_dns_name() {
    let promotion = promotion(&answers("healthy", &REDIS), "redis-0", "redis-1");
    assert_eq!(objections(&promotion), []);
    let connection_tests = [
        "check that redis-0 can connect to redis-1 as its replica",
        "check that redis-1 can save its role",
    ];
    assert_eq!(descriptions(&promotion.before), connection_tests);
    assert_eq!(
        descriptions(&promotion.promote),
        ["switch the master from redis-0 to redis-1 (FAILOVER)"]
    );
    let after = [
        "save the new role of redis-1",
        "disconnect the remaining clients of redis-0",
        "make redis-0 replicate from redis-1",
        "make redis-2 replicate from redis-1",
    ];
    assert_eq!(descriptions(&promotion.after), after);
    assert!(matches!(
        promotion.promote[0].undo,
        Undo::PointOfNoReturn { .. }
    ));
    let description = format!("{:?}", promotion.promote[0].effect);
    assert!(
        description.contains("10.102.131.9"),
        "as the master lists it: {description}"
    );
    assert!(format!("{:?}", promotion.after[2].effect).contains("redis-1.redis"));
}

#[test]
fn unfit_candidates_are_refused_with_the_reason() {
    fn one(pod: &str, from: &str, to: &str) -> Vec<(&'static str, String)> {
        let promotion = promotion(&changed(pod, from, to), "redis-0", "redis-1");
        promotion
            .objections
            .into_iter()
            .map(|objection| (objection.rule.code(), objection.reason))
            .collect()
    }
    let codes = |pod, from, to| {
        one(pod, from, to)
            .into_iter()
            .map(|(code, _)| code)
            .collect::<Vec<_>>()
    };
    assert_eq!(
        codes(
            "redis-1",
            "master_link_status:up",
            "master_link_status:down"
        ),
        ["replicating"]
    );
    assert_eq!(
        codes(
            "redis-2",
            "master_link_status:up",
            "master_link_status:down"
        ),
        ["replicating"]
    );
    assert_eq!(
        codes(
            "redis-2",
            "master_host:redis-0.redis",
            "master_host:redis-1.redis"
        ),
        ["replicating"]
    );
    assert_eq!(
        codes("redis-1", "redis_version:7.0.15", "redis_version:6.2.6"),
        ["settings"]
    );
    assert_eq!(
        codes(
            "redis-0",
            "failover_state:no-failover",
            "failover_state:waiting-for-sync"
        ),
        ["manager"]
    );
    assert_eq!(
        codes("redis-0", "master_failover_state:no-failover", "x:y"),
        ["manager"]
    );
    assert_eq!(
        codes("redis-0", "10.102.131.9", "10.102.131.99"),
        ["replicating"]
    );
    assert_eq!(
        codes("redis-1", "slave_read_only:1", "slave_read_only:0"),
        ["twoPrimaries"]
    );
    let expected =
        "redis-1 requires 3 replicas for writes (min-replicas-to-write), and would have 2 replicas";
    let few = one(
        "redis-1",
        "min-replicas-to-write\n0",
        "min-replicas-to-write\n3",
    );
    assert_eq!(few, [("minReplicas", expected.to_owned())]);
}

#[test]
fn an_address_that_another_replica_announces_gets_no_password() {
    let planned = |listed: &str, announced: &str| {
        let text = |name: &str| super::super::tests::text("healthy", name);
        let section = format!("== announced\nreplica-announce-ip\n{announced}\n== end");
        let mut outputs = answers("healthy", &NODE);
        outputs.retain(|output| output.id != "redis" || output.pod.as_str() == "node-2");
        let (genuine, forged) = listed.split_once(" as ").expect("two addresses");
        outputs.push(probe_stdout(
            "node-0",
            "redis",
            &text("node-0").replace(genuine, forged),
        ));
        outputs.push(probe_stdout(
            "node-1",
            "redis",
            &text("node-1").replace("== end", &section),
        ));
        promotion(&outputs, "node-0", "node-1")
    };
    let Promotion {
        before,
        fence,
        promote,
        after,
        ..
    } = planned("node-2.node as example.com", "node-1.node");
    let steps = format!("{:?}", [before, fence, promote, after]);
    assert!(
        steps.contains("node-1.node") && !steps.contains("example.com"),
        "{steps}"
    );
    for forged in [
        "node-1.node as node-1.com",
        "node-2.node as node-1.node",
        "node-2.node as node-1.com",
    ] {
        assert_eq!(
            objections(&planned(forged, "node-1.node"))[0].0,
            "replicating",
            "{forged}"
        );
    }
    assert_eq!(
        objections(&planned("node-1.node as node-1.other", "node-1.other")),
        []
    );
}

#[test]
fn every_member_must_respond() {
    let unresponsive = promotion(&answers("healthy", &REDIS[..2]), "redis-0", "redis-1");
    assert_eq!(
        objections(&unresponsive),
        [("unresponsive", "redis-2 does not respond: no result")]
    );
}

#[test]
fn sentinels_promote_the_replica_that_they_were_made_to_prefer() {
    let planned = promotion(&answers("healthy", &NODE), "node-0", "node-1");
    assert_eq!(objections(&planned), []);
    assert_eq!(
        descriptions(&planned.before),
        ["make sentinels prefer node-1 (replica-priority 1)"]
    );
    assert_eq!(
        descriptions(&planned.fence),
        ["make node-0 refuse writes (min-replicas-to-write 10000)"]
    );
    assert_eq!(
        descriptions(&planned.promote),
        ["make the sentinel of node-0 promote node-1 (SENTINEL FAILOVER)"]
    );
    let demote = "make node-0 replicate from node-1, and restore min-replicas-to-write 0";
    assert_eq!(
        descriptions(&planned.after),
        [demote, "restore replica-priority 100 on node-1"]
    );
    let refusals = |name: &str, from: &str, to: &str| {
        let replace = |output: ProbeOutput| {
            let matches = output.pod.as_str() == name && output.id == "redis";
            if matches {
                probe_stdout(
                    name,
                    "redis",
                    &super::super::tests::text("healthy", name).replace(from, to),
                )
            } else {
                output
            }
        };
        let outputs: Vec<ProbeOutput> =
            answers("healthy", &NODE).into_iter().map(replace).collect();
        promotion(&outputs, "node-0", "node-1")
            .objections
            .into_iter()
            .map(|objection| objection.reason)
            .collect::<Vec<_>>()
    };
    assert_eq!(
        refusals("node-1", "slave_priority:100", "slave_priority:0"),
        ["replica-priority of node-1 is 0"]
    );
    assert_eq!(
        refusals("node-2", "slave_priority:100", "slave_priority:1"),
        ["replica-priority of node-2 is 1"]
    );
    let no_quorum = promotion(&answers("helpless", &NODE), "node-0", "node-1");
    assert!(
        !no_quorum.objections.is_empty() && no_quorum.promote.is_empty(),
        "{:?}",
        no_quorum.objections
    );
}

#[test]
fn the_pause_lasts_until_the_new_master_has_its_required_replicas() {
    for (required, waits) in [(1, false), (2, true)] {
        let outputs = crate::engines::tests::replace_in_outputs(
            &answers("healthy", &REDIS),
            "min-replicas-to-write\n0",
            &format!("min-replicas-to-write\n{required}"),
        );
        let planned = promotion(&outputs, "redis-0", "redis-1");
        assert_eq!(planned.details.steps_until_commits > 0, waits, "{required}");
    }
}

#[test]
fn one_answer_is_enough_to_know_all_shards() {
    let masters = |responding: &[&str]| {
        with_answers("shard", &answers("healthy", responding), |probes| {
            SHARD.map(|name| super::shard_primary_of(probes, &PodName::from(name)))
        })
    };
    for name in SHARD {
        assert_eq!(masters(&[name]), masters(&SHARD), "{name}");
    }
}

#[test]
fn a_cluster_replica_replaces_its_own_master() {
    let outputs = answers("healthy", &SHARD);
    let pairs: Vec<(String, String)> = with_answers("shard", &outputs, |probes| {
        let master_of = |name: &&str| {
            Some((
                (*name).to_owned(),
                super::shard_primary_of(probes, &PodName::from(*name))?.0,
            ))
        };
        SHARD.iter().filter_map(master_of).collect()
    });
    assert_eq!(pairs.len(), 3, "{pairs:?}");
    let (to, from) = &pairs[0];
    let planned = promotion(&outputs, from, to);
    assert_eq!(objections(&planned), []);
    assert_eq!(
        descriptions(&planned.promote),
        [format!("promote {to} (CLUSTER FAILOVER)")]
    );
    assert_eq!(
        planned.promote[0].ensures.len(),
        2,
        "the new master, and the old one as its replica"
    );
    assert!(
        planned.details.redirect == Redirect::ByFailoverManager
            && planned.before.is_empty()
            && planned.after.is_empty()
    );
    // shard-5, the replica of another master, has died.
    let failing = promotion(&answers("failing", &SHARD[..5]), from, to);
    assert_eq!(
        objections(&failing),
        [("unresponsive", "shard-5 does not respond: no result")]
    );
}

#[test]
fn checks_of_a_switchover_are_judged_from_the_servers_answers() {
    let judge = |scene: &str, code, pod| {
        let check = EngineCheck::new(code, &[("pod", pod), ("master", "redis-0")], "");
        with_answers("redis", &answers(scene, &REDIS), |probes| {
            ENGINE.judge(&check, probes)
        })
    };
    assert_eq!(judge("healthy", "is-master", "redis-0"), Verdict::Passes);
    assert_eq!(
        judge("healthy", "is-master", "redis-1"),
        Verdict::not_yet("redis-1 is a replica")
    );
    assert_eq!(
        judge("healthy", "replicates-from", "redis-2"),
        Verdict::Passes
    );
    assert_eq!(
        judge("healthy", "replicates-from", "redis-0"),
        Verdict::broken("redis-0 is a master, although redis-0 is the master")
    );
    assert!(judge("split", "is-master", "redis-0").is(ObjectionKind::Permanent));
    assert!(judge("chained", "replicates-from", "redis-1").is(ObjectionKind::Transient));
}

/// A StatefulSet whose servers have their configuration files on PVCs.
fn on_volumes() -> Workload {
    let mut workload = Workload {
        meta: Meta {
            namespace: "shop".into(),
            ..Meta::default()
        },
        service: "redis".into(),
        ..Workload::default()
    };
    let mounts = vec![
        ("data".to_owned(), "/data".to_owned()),
        ("scripts".to_owned(), "/scripts".to_owned()),
    ];
    workload.template.containers = vec![ContainerSpec {
        name: "redis".into(),
        mounts,
        ..ContainerSpec::default()
    }];
    workload.claim_templates = vec![ClaimTemplate {
        name: "data".to_owned(),
        ..ClaimTemplate::default()
    }];
    workload
}

/// The failover from redis-0 to redis-1.
fn failover_in(workload: &Workload, outputs: &[ProbeOutput]) -> Promotion<FailoverDetails> {
    failover(workload, outputs, "redis-0", "redis-1")
}

fn failed_primary(pod: &str) -> FailedPrimary {
    FailedPrimary {
        pod: pod.into(),
        server: None,
        container: "redis".into(),
        volumes: Vec::new(),
        node: Some("node-1".into()),
        node_ready: true,
        former_node: None,
    }
}

fn failover(
    workload: &Workload,
    outputs: &[ProbeOutput],
    from: &str,
    to: &str,
) -> Promotion<FailoverDetails> {
    plan_promotion(
        workload,
        outputs,
        from,
        METHODS.failover,
        &failed_primary(from),
        to,
    )
}

const UP: &str = "master_link_status:up";
const DOWN: &str = "master_link_status:down\r\nmaster_link_down_since_seconds:7";

/// Answers of the replicas after the loss of their master. In the one of `pod`, `from` is replaced
/// with `to`.
fn without_primary(pod: &str, from: &str, to: &str) -> Vec<ProbeOutput> {
    let output_of = |name: &&str| {
        let text = super::super::tests::text("healthy", name).replace(UP, DOWN);
        assert!(
            *name != pod || text.contains(from),
            "{pod} does not contain {from}"
        );
        probe_stdout(
            name,
            "redis",
            &if *name == pod {
                text.replace(from, to)
            } else {
                text
            },
        )
    };
    REDIS[1..].iter().map(output_of).collect()
}

#[test]
fn a_failed_master_is_configured_to_start_as_a_replica() {
    let planned = failover_in(&on_volumes(), &without_primary("", "", ""));
    assert_eq!(objections(&planned), []);
    let summary = "failover discards data that exists only on redis-0; its size is unknown; \
                   redis-1 has replicated up to offset 518, and lost its connection 7 s ago";
    assert_eq!(planned.summary.data, summary);
    let connection_tests = [
        "check that redis-2 can connect to redis-1 as its replica",
        "check that redis-1 can save its role",
    ];
    assert_eq!(descriptions(&planned.before), connection_tests);
    assert!(planned.fence.is_empty(), "the planner fences");
    assert_eq!(
        descriptions(&planned.promote),
        ["promote redis-1 (REPLICAOF NO ONE)"]
    );
    let needs: Vec<String> = planned.promote[0]
        .requires
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(
        needs,
        ["no replica is connected to redis-0, and none is ahead of redis-1"]
    );
    assert!(matches!(
        planned.promote[0].undo,
        Undo::PointOfNoReturn { .. }
    ));
    assert_eq!(
        descriptions(&planned.after),
        [
            "save the new role of redis-1",
            "make redis-2 replicate from redis-1"
        ]
    );
    assert_eq!(
        planned.details.unreplicated.loss.expect("a failover").bytes,
        Known::unknown("the last replication offset of redis-0 is unknown")
    );
    let rejoin = helper_task(planned.details.rejoin);
    assert_eq!(
        crate::engines::argv(&rejoin.operation).unwrap()[5..],
        ["/data/redis.conf", "redis-1.redis", "6379"]
    );
    assert_eq!(
        rejoin
            .rejoined_when
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>(),
        ["redis-0 replicates from redis-1"]
    );
}

#[test]
fn a_failed_master_without_a_configuration_file_on_its_volume_is_demoted_once_it_responds() {
    let mut elsewhere = on_volumes();
    elsewhere.template.containers[0]
        .mounts
        .push(("config".to_owned(), "/data/redis.conf".to_owned()));
    for (workload, outputs) in [
        (&elsewhere, without_primary("", "", "")),
        (
            &on_volumes(),
            without_primary("redis-1", "config_file:/data/redis.conf", "config_file:"),
        ),
        (
            &on_volumes(),
            without_primary(
                "redis-2",
                "config_file:/data/redis.conf",
                "config_file:/data/2.conf",
            ),
        ),
    ] {
        let planned = failover_in(workload, &outputs);
        assert_eq!(objections(&planned), []);
        let Some(Rejoin::DemoteOnReturn(demote)) = planned.details.rejoin else {
            panic!("no step")
        };
        assert_eq!(
            demote.effect.to_string(),
            "make redis-0 replicate from redis-1 as soon as it responds"
        );
        let Effect::Poll { pod, operation, .. } = &demote.effect else {
            panic!("expected Poll")
        };
        let argv = crate::engines::argv(operation).unwrap();
        assert_eq!(
            (pod.name.as_str(), &argv[5..]),
            (
                "redis-1",
                &["redis-0.redis.shop.svc", "6379", "redis-1.redis", "6379"].map(str::to_owned)[..]
            )
        );
        assert!(
            planned.notes[0].contains("it restarts as a master"),
            "{:?}",
            planned.notes
        );
    }
}

#[test]
fn unfit_failover_candidates_are_refused_with_the_reason() {
    let codes = |outputs: &[ProbeOutput]| {
        let objections = failover_in(&on_volumes(), outputs).objections;
        objections
            .into_iter()
            .map(|objection| objection.rule.code())
            .collect::<Vec<_>>()
    };
    assert_eq!(
        codes(&answers("healthy", &REDIS[1..])),
        ["primaryResponds", "primaryResponds"]
    );
    assert_eq!(
        codes(&without_primary(
            "redis-2",
            "slave_repl_offset:518",
            "slave_repl_offset:519"
        )),
        ["lag"]
    );
    assert_eq!(
        codes(&without_primary(
            "redis-1",
            "slave_repl_offset:518",
            "slave_repl_offset:519"
        )),
        [] as [&str; 0]
    );
    assert_eq!(
        codes(&without_primary(
            "redis-1",
            "slave_repl_offset:518",
            "slave_repl_offset:1"
        )),
        ["notRead"]
    );
    assert_eq!(
        codes(&without_primary(
            "redis-2",
            "master_replid:3a",
            "master_replid:3b"
        )),
        ["notRead"]
    );
    assert_eq!(
        codes(&without_primary(
            "redis-2",
            "master_host:redis-0",
            "master_host:redis-1"
        )),
        ["replicating"]
    );
    assert_eq!(
        codes(&without_primary(
            "redis-2",
            "sync_in_progress:0",
            "sync_in_progress:1"
        )),
        ["replicating"]
    );
    assert_eq!(
        codes(&without_primary(
            "redis-1",
            "slave_read_only:1",
            "slave_read_only:0"
        )),
        ["twoPrimaries"]
    );
    let three = "min-replicas-to-write\n3";
    assert_eq!(
        codes(&without_primary(
            "redis-1",
            "min-replicas-to-write\n0",
            three
        )),
        ["minReplicas"]
    );
    let two = without_primary(
        "redis-1",
        "min-replicas-to-write\n0",
        "min-replicas-to-write\n2",
    );
    let notes = failover_in(&on_volumes(), &two).notes;
    assert!(
        notes[1].starts_with("redis-1 refuses writes until redis-0 replicates from it"),
        "{notes:?}"
    );
    assert_eq!(codes(&without_primary("", "", "")[..1]), ["unresponsive"]);
}

#[test]
fn a_failover_waits_until_no_replica_is_connected_and_none_is_ahead() {
    let judge = |outputs: &[ProbeOutput]| {
        let check = EngineCheck::new(
            "most-advanced",
            &[("pod", "redis-1"), ("from", "redis-0")],
            "",
        );
        with_answers("redis", outputs, |answers| ENGINE.judge(&check, answers))
    };
    assert_eq!(judge(&without_primary("", "", "")), Verdict::Passes);
    let receiving = judge(&without_primary(
        "redis-2",
        "master_link_status:down",
        "master_link_status:up",
    ));
    assert_eq!(
        receiving,
        Verdict::not_yet("redis-2 is still connected to redis-0")
    );
    let more = judge(&without_primary(
        "redis-2",
        "slave_repl_offset:518",
        "slave_repl_offset:600",
    ));
    assert_eq!(
        more,
        Verdict::broken("redis-2 is ahead of redis-1: promote redis-2 instead")
    );
    let other = judge(&without_primary(
        "redis-2",
        "master_replid:3a",
        "master_replid:3b",
    ));
    assert_eq!(
        other,
        Verdict::broken("redis-2 and redis-1 have different replication IDs")
    );
    let master = judge(&without_primary("redis-1", "role:slave", "role:master"));
    assert_eq!(master, Verdict::broken("redis-1 is a master already"));
    assert!(judge(&without_primary("", "", "")[..1]).is(ObjectionKind::Unknown));
}

/// Answers after the loss of node-0, whose sentinel still responds. In the one of `sentinel`,
/// `from` is replaced with `to`.
fn masterless(sentinel: &str, from: &str, to: &str) -> Vec<ProbeOutput> {
    let output_of = |name: &str| {
        let text = super::super::tests::text("healthy", &format!("{name}.sentinel"));
        assert!(
            name != sentinel || text.contains(from),
            "{name} does not contain {from}"
        );
        probe_stdout(
            name,
            "redis-sentinel",
            &if name == sentinel {
                text.replace(from, to)
            } else {
                text
            },
        )
    };
    let server = |name: &&str| {
        probe_stdout(
            name,
            "redis",
            &super::super::tests::text("healthy", name).replace(UP, DOWN),
        )
    };
    NODE[1..]
        .iter()
        .map(server)
        .chain(NODE.iter().map(|name| output_of(name)))
        .collect()
}

#[test]
fn one_sentinel_can_run_a_failover_without_the_others() {
    let codes = |outputs: &[ProbeOutput]| {
        let objections = failover(&Workload::default(), outputs, "node-0", "node-1").objections;
        objections
            .into_iter()
            .map(|objection| objection.rule.code())
            .collect::<Vec<_>>()
    };
    let planned = failover(
        &Workload::default(),
        &masterless("node-1", "quorum\n2", "quorum\n4"),
        "node-0",
        "node-1",
    );
    assert_eq!(objections(&planned), []);
    assert_eq!(
        descriptions(&planned.before),
        ["make the sentinel of node-1 prefer node-1 (replica-priority 1)"]
    );
    assert_eq!(
        descriptions(&planned.promote),
        ["make the sentinel of node-1 promote node-1 (SENTINEL FAILOVER)"]
    );
    let Effect::Command {
        container,
        operation,
        ..
    } = &planned.promote[0].effect
    else {
        panic!("no command")
    };
    let argv = crate::engines::argv(operation).unwrap();
    assert_eq!(
        (container.as_str(), &argv[4..]),
        ("sentinel", &["sentinel", "mymaster"].map(str::to_owned)[..])
    );
    assert_eq!(
        descriptions(&planned.after),
        ["restore replica-priority 100 on node-1"]
    );
    assert_eq!(
        awaited_rejoin(&planned).as_deref(),
        Some("node-0 replicates from node-1")
    );
    assert_eq!(
        codes(&masterless(
            "node-2",
            "flags\nmaster",
            "flags\nmaster,failover_in_progress"
        )),
        ["manager"]
    );
    assert_eq!(
        codes(&masterless("node-2", "node-0.node", "node-9.node")),
        ["manager"]
    );
    let mut unresponsive = masterless("", "", "")[..2].to_vec();
    unresponsive.extend(NODE.map(|name| probe_stdout(name, "redis-sentinel", "")));
    assert_eq!(codes(&unresponsive), ["manager"], "no sentinel responds");
    assert_eq!(
        codes(&answers("healthy", &NODE)[1..]),
        ["primaryResponds", "primaryResponds"]
    );
    let check = EngineCheck::new(
        "reported-as-master",
        &[("pod", "node-1"), ("sentinel", "node-2")],
        "",
    );
    let judge = |outputs: &[ProbeOutput]| {
        with_answers("node", outputs, |probes| ENGINE.judge(&check, probes))
    };
    let not_yet = Verdict::not_yet("the sentinel of node-2 reports node-0.node as the master");
    assert_eq!(judge(&masterless("", "", "")), not_yet);
    assert_eq!(
        judge(&masterless(
            "node-2",
            "node-0.node\nport",
            "node-1.node\nport"
        )),
        Verdict::Passes,
        "other sentinels do not count"
    );
}

#[test]
fn a_cluster_replica_replaces_a_failed_master_with_a_majority() {
    let healthy = answers("healthy", &SHARD);
    let master_of = |name: &str| {
        with_answers("shard", &healthy, |probes| {
            super::shard_primary_of(probes, &PodName::from(name))
        })
    };
    let pairs: Vec<(&str, PodName)> = SHARD
        .iter()
        .filter_map(|name| Some((*name, master_of(name)?)))
        .collect();
    let to = pairs[0].0;
    let from = pairs[0].1.as_str();
    let (other, _) = pairs[1];
    let at = pods("shard")
        .into_iter()
        .find(|pod| pod.meta.name == from)
        .and_then(|pod| pod.ip)
        .expect("an address");
    let line = format!("{at}:6379@16379 master -");
    let failing = |up: &str, away: &[&str]| -> Vec<ProbeOutput> {
        let output_of = |name: &&&str| {
            let text = super::super::tests::text("healthy", name);
            assert!(text.contains(&line), "{name} does not list {from}");
            let text = text.replace(&line, &format!("{at}:6379@16379 master,fail -"));
            probe_stdout(
                name,
                "redis",
                &if **name == to {
                    text.replace(UP, up)
                } else {
                    text
                },
            )
        };
        SHARD
            .iter()
            .filter(|name| **name != from && !away.contains(name))
            .map(|name| output_of(&name))
            .collect()
    };
    let codes = |outputs: &[ProbeOutput], to: &str| {
        let objections = failover(&Workload::default(), outputs, from, to).objections;
        objections
            .into_iter()
            .map(|objection| objection.rule.code())
            .collect::<Vec<_>>()
    };
    let planned = failover(&Workload::default(), &failing(DOWN, &[]), from, to);
    assert_eq!(objections(&planned), []);
    assert_eq!(
        descriptions(&planned.promote),
        [format!("promote {to} (CLUSTER FAILOVER FORCE)")]
    );
    let Effect::Command { operation, .. } = &planned.promote[0].effect else {
        panic!("no command")
    };
    let argv = crate::engines::argv(operation).unwrap();
    assert_eq!(argv[4..], ["server", "FORCE"]);
    let returns = awaited_rejoin(&planned);
    assert_eq!(returns, Some(format!("{from} replicates from {to}")));
    assert!(
        planned.details.redirect == Redirect::ByFailoverManager
            && planned.before.is_empty()
            && planned.after.is_empty()
    );
    assert_eq!(codes(&failing(UP, &[]), to), ["primaryResponds"]);
    assert_eq!(codes(&failing(DOWN, &[]), other), ["twoPrimaries"]);
    assert_eq!(codes(&failing(DOWN, &["shard-5"]), to), ["unresponsive"]);
    let mut alone = failing(DOWN, &[]);
    for output in &mut alone {
        let Answer::Ended { stdout, .. } = &mut output.answer else {
            panic!("an answer")
        };
        *stdout = stdout.replace(" master - ", " master,fail - ");
    }
    // The masters that are marked as failing still respond.
    assert_eq!(codes(&alone, to), ["manager"]);
    let description = with_answers("shard", &alone, super::MANAGER.quorum_loss_hint);
    assert!(
        description.is_some_and(|description| description.contains("CLUSTER FAILOVER TAKEOVER"))
    );
    let check = EngineCheck::new("most-advanced", &[("pod", to), ("from", from)], "");
    let judged = with_answers("shard", &failing(DOWN, &[]), |probes| {
        ENGINE.judge(&check, probes)
    });
    assert_eq!(
        judged,
        Verdict::Passes,
        "replicas of other masters have links"
    );
}

/// The repair around redis-0.
fn repair(
    outputs: &[ProbeOutput],
    replicas: &[&str],
    fenced: Option<&FailedPrimary>,
) -> Promotion<RepairDetails> {
    let primary = member_server("redis-0");
    let replicas = replicas.iter().copied().map(member_server).collect();
    let request = RepairRequest {
        workload: &on_volumes(),
        primary,
        replicas,
        fenced,
        has_leftovers: true,
    };
    with_answers("redis", outputs, |answers| super::repair(answers, &request)).expect("a repair")
}

#[test]
fn replicas_resync_in_a_repair_only_from_a_master_that_has_its_data() {
    let planned = repair(&answers("healthy", &REDIS[..2]), &["redis-1"], None);
    let ensures = &planned.after.last().expect("a step").ensures;
    assert_eq!(
        ensures.last().expect("a check").to_string(),
        "redis-0 has its data"
    );
}

#[test]
fn a_repair_rejoins_a_fenced_master_with_or_without_other_replicas() {
    for replicas in [&["redis-1"][..], &[]] {
        let planned = repair(
            &answers("healthy", &REDIS[..2]),
            replicas,
            Some(&failed_primary("redis-2")),
        );
        assert_eq!(
            crate::engines::argv(&helper_task(planned.details.rejoin).operation).unwrap()[5..],
            ["/data/redis.conf", "redis-0.redis", "6379"]
        );
    }
}

#[test]
fn a_replica_of_the_previous_master_is_attached_only_if_the_new_one_has_its_data() {
    // The replicas are at offset 518 of this replication ID.
    let id = "3a45364c6af8f419b700371fc2d67927c83d2810";
    for (previous_id, first_own_offset, is_refused) in
        [(id, 519, false), (id, 518, true), ("other", 519, true)]
    {
        let master = super::super::tests::text("healthy", "redis-0")
            .replace(id, "new")
            .replace(&"0".repeat(40), previous_id)
            .replace(
                "second_repl_offset:-1",
                &format!("second_repl_offset:{first_own_offset}"),
            );
        let outputs = [
            vec![probe_stdout("redis-0", "redis", &master)],
            answers("healthy", &REDIS[1..2]),
        ]
        .concat();
        let planned = repair(&outputs, &["redis-1"], None);
        assert_eq!(
            planned
                .objections
                .iter()
                .any(|objection| objection.rule == Rule::Diverged),
            is_refused,
            "{previous_id}, {first_own_offset}"
        );
    }
}

/// The check that the failover manager has made the failed master a replica.
fn awaited_rejoin(promotion: &Promotion<FailoverDetails>) -> Option<String> {
    let Some(Rejoin::ByFailoverManager(check)) = &promotion.details.rejoin else {
        return None;
    };
    Some(check.to_string())
}

#[test]
fn a_replica_that_is_no_member_is_named() {
    let listed = "slave2:ip=10.9.9.9,port=6379,state=online\r\nslave1:";
    let notes = promotion(&changed("redis-0", "slave1:", listed), "redis-0", "redis-1").notes;
    assert!(notes[0].contains("new master: 10.9.9.9:6379"), "{notes:?}");
}
