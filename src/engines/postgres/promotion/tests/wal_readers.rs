//! The archive and the outside consumers in the plans of all methods.

use serde_json::{Value, json};

use super::{LOSS_OUTPUT, METHODS, Scene, member_server, step_descriptions, without_primary};
use crate::engine_api::{
    MemberServer, PlanPromotion, Promotion, RepairRequest, SwitchoverDetails, SwitchoverPath,
};
use crate::engines::postgres::promotion::repair;
use crate::engines::postgres::{complete_patroni_switchover, read_pods, slots};
use crate::model::{Known, Verdict, Workload};

fn with_slot(mut scene: Scene, server: usize, slot: Value) -> Scene {
    scene.0[server]["slots"].as_array_mut().unwrap().push(slot);
    scene
}

fn physical(name: &str, active: bool, lsn: &str) -> Value {
    json!({"slot_name": name, "slot_type": "physical", "active": active, "restart_lsn": lsn})
}

fn with_archive(mut scene: Scene, discards: bool) -> Scene {
    for server in &mut scene.0 {
        server["settings"]["archive_mode"] = json!("on");
        server["archive"] = json!({"has_command": true, "discards": discards, "waiting": {}});
    }
    scene
}

fn plan<Details>(
    scene: &Scene,
    method: Option<PlanPromotion<MemberServer, Details>>,
    exchange: Option<MemberServer>,
) -> Promotion<Details> {
    scene.promotion_by(
        method,
        &member_server("db-0"),
        SwitchoverPath::Auto,
        "postgres",
        Known::Value(0),
        exchange,
    )
}

#[test]
fn every_method_prepares_the_archive_and_the_slots_before_the_pause() {
    let scene = with_slot(
        with_archive(Scene::new(), false),
        0,
        physical("barman", true, "0/1000000"),
    );
    let exchange = plan(&scene, METHODS.exchange, Some(member_server("db-0")));
    let expected = [
        "create replication slot barman on db-1",
        "wait until db-1 has the WAL for slot barman",
        "wait for db-0 to archive its WAL",
    ];
    for steps in [
        step_descriptions(&plan(&scene, METHODS.switchover, None)),
        step_descriptions(&plan(&scene, METHODS.election, None)),
    ] {
        assert_eq!(steps[..3], expected);
    }
    // An exchange stops the primary, and each stop waits for the archive.
    assert_eq!(step_descriptions(&exchange)[..2], expected[..2]);

    let demote: Vec<String> = exchange
        .details
        .demote
        .iter()
        .map(|step| step.effect.to_string())
        .collect();
    assert!(demote.contains(&"archive the remaining WAL of db-1 through db-0".to_owned()));
    assert!(demote.contains(&"drop the old slot barman on db-1".to_owned()));
}

#[test]
fn a_command_that_discards_wal_is_no_archive() {
    let steps = |scene: Scene| step_descriptions(&plan(&scene, METHODS.switchover, None));
    assert_eq!(steps(with_archive(Scene::new(), true)), steps(Scene::new()));
}

#[test]
fn a_consumer_behind_the_candidate_is_awaited_if_active_and_otherwise_refused() {
    let scene = |active, lsn| with_slot(Scene::new(), 0, physical("barman", active, lsn));
    assert_eq!(scene(false, "0/4FFFFFF").objection_codes(), ["subscribers"]);
    assert_eq!(scene(true, "0/4FFFFFF").objection_codes(), [""; 0]);
    assert_eq!(scene(false, "0/5000000").objection_codes(), [""; 0]);

    let params = [("pod", "db-1"), ("primary", "db-0"), ("slots", "barman")];
    assert_ne!(
        scene(true, "0/4FFFFFF").judge("retains-wal", &params),
        Verdict::Passes
    );
    assert_eq!(
        scene(true, "0/5000000").judge("retains-wal", &params),
        Verdict::Passes
    );
}

#[test]
fn patroni_keeps_only_the_slots_that_it_has_copied() {
    let method: PlanPromotion<MemberServer, SwitchoverDetails> = |answers, request, from| {
        complete_patroni_switchover(answers, request, from, Promotion::default())
    };
    let scene = with_slot(Scene::new(), 0, physical("barman", true, "0/5000000"));
    assert_eq!(
        plan(&scene, Some(method), None).objections[0].reason,
        "db-1 has no copy of slot barman"
    );

    let scene = with_slot(scene, 1, physical("barman", false, "0/5000000"));
    let promotion = plan(&scene, Some(method), None);
    assert_eq!(promotion.objections, []);
    assert_eq!(step_descriptions(&promotion), [""; 0]);
}

#[test]
fn a_failover_names_its_losses_and_is_not_refused_for_them() {
    let copy = json!({"slot_name": "cdc", "slot_type": "logical", "active": false, "synced": true});
    let scene = with_slot(with_archive(without_primary(), false), 2, copy);
    let promotion = scene.failover(LOSS_OUTPUT, false);
    assert_eq!(promotion.objections, []);
    assert!(
        promotion
            .notes
            .iter()
            .any(|note| note.contains("not synchronized to db-1: cdc"))
    );
    assert!(
        promotion
            .interim_notes
            .iter()
            .any(|note| note.contains("new base backup"))
    );
}

#[test]
fn a_member_gets_the_slot_of_its_installation_but_never_that_of_a_stranger() {
    let slot_and_note = |scene: &Scene| {
        scene.with_answers(|answers| {
            let pods = read_pods(answers.pods, answers.outputs);
            let primary = pods.answer_of("db-0").unwrap();
            (
                slots::existing_slot("db-1", primary, &pods),
                slots::unclaimed_note("db-1", primary, &pods).is_some(),
            )
        })
    };
    let reused = (Some("replica_slot".to_owned()), false);
    let mut scene = Scene::new()
        .with(0, "/slots/0", physical("replica_slot", false, "0/5000000"))
        .with(1, "/wal_receiver", Value::Null);

    scene.0[1]["settings"]["primary_slot_name"] = json!("replica_slot");
    assert_eq!(slot_and_note(&scene), reused, "disconnected");

    scene.0[1] = Value::Null;
    assert_eq!(slot_and_note(&scene), (None, true), "down");

    scene.0[0]["settings"]["primary_slot_name"] = json!("replica_slot");
    assert_eq!(slot_and_note(&scene), reused, "fenced after an exchange");
}

#[test]
fn the_new_primary_awaits_the_slots_of_its_own_standbys() {
    let last_step = |configured: usize, exchanges: bool| {
        let mut scene = Scene::new();
        scene.0[configured]["settings"]["synchronized_standby_slots"] = json!("db_1");
        let after = if exchanges {
            plan(&scene, METHODS.exchange, Some(member_server("db-0"))).after
        } else {
            plan(&scene, METHODS.switchover, None).after
        };
        after.last().unwrap().effect.to_string()
    };
    assert_eq!(
        last_step(0, true),
        "set synchronized_standby_slots = 'db_1' on db-0"
    );
    assert_eq!(
        last_step(1, false),
        "set synchronized_standby_slots = '' on db-1"
    );
}

#[test]
fn a_switchover_checks_that_the_new_primary_archives() {
    let scene = with_archive(Scene::new(), false);
    let steps = step_descriptions(&plan(&scene, METHODS.switchover, None));
    assert!(steps.contains(&"check that db-1 archives its WAL".to_owned()));
}

#[test]
fn a_repair_that_promotes_keeps_the_archive_complete() {
    let mut scene = with_archive(without_primary(), false);
    scene.0[0] = scene.0[2].clone();
    let workload = Workload::default();
    let request = RepairRequest {
        workload: &workload,
        primary: member_server("db-1"),
        replicas: vec![member_server("db-0"), member_server("db-2")],
        fenced: None,
        has_leftovers: false,
    };
    let planned = scene.with_answers(|answers| repair(answers, &request));
    let steps = step_descriptions(&planned.unwrap());
    assert!(steps.contains(&"archive the remaining WAL of db-0 through db-1".to_owned()));
    assert_eq!(steps.last().unwrap(), "check that db-1 archives its WAL");
}
