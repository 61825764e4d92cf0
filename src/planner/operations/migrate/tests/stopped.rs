//! Members that do not run: they wait for a node, or have lost their disk.

use super::{cluster, plan_migration, refusal_reasons, stages};
use crate::analyze::tests::build::{TestCluster, condition};
use crate::model::{Allow, Overrides, Rule, Taint};
use crate::plan::RunId;
use crate::planner::{Migrate, Situation, Strategy, migrate};

/// Leaves db-2 as `kubectl drain` does.
fn drain(cluster: &mut TestCluster) {
    cluster.node(2).unschedulable = true;
    cluster.not_ready(2);
    cluster.pod(2).node = None;
    cluster.pod(2).phase = "Pending".to_owned();
    cluster.topology.members.truncate(2);
}

#[test]
fn a_pending_member_is_copied_once_and_its_node_is_left_as_it_is() {
    let plan = plan_migration(&cluster(drain), "db-2", &Migrate::default()).unwrap();
    assert_eq!(plan.goal.to_string(), "migrate db-2 node-3 -> node-4");
    let stages = stages(&plan);
    assert_eq!(stages[..3], ["Protect", "Prepare", "hold"]);
    assert!(stages.contains(&"Finish".to_owned()));
    assert_eq!(plan.max_downtime, None);
}

#[test]
fn the_condition_unused_of_a_pvc_is_no_obstacle() {
    let unused = |cluster: &mut TestCluster| {
        drain(cluster);
        cluster.claim(2).conditions = vec![condition("Unused", "True", "", "")];
    };
    assert_eq!(refusal_reasons(unused), [""; 0]);
}

#[test]
fn a_node_that_evicts_every_pod_cannot_be_read() {
    let evicting = |cluster: &mut TestCluster| {
        drain(cluster);
        cluster.node(2).taints.push(Taint {
            key: "retired".to_owned(),
            value: String::new(),
            effect: "NoExecute".to_owned(),
        });
    };
    assert_eq!(refusal_reasons(evicting), ["node"]);
}

#[test]
fn without_an_engine_only_a_lost_disk_is_replaced_by_an_empty_one() {
    let rebuild = |is_lost, allowed: &[Allow]| {
        let cluster = cluster(|cluster| {
            cluster.without_roles();
            if is_lost {
                cluster.node_down(2);
            }
        });
        let request = Migrate {
            strategy: Strategy::Rebuild,
            may_stay: true,
            overrides: Overrides::Given(allowed.to_vec()),
            ..Migrate::default()
        };
        let situation = Situation {
            engine: crate::engines::by_name("generic").unwrap(),
            ..cluster.situation()
        };
        let id = RunId("20261121-093015-001".to_owned());
        migrate(
            &situation,
            &"db-2".into(),
            &request,
            id,
            cluster.snapshot.taken_at,
        )
    };
    assert!(rebuild(false, &[Allow::DataLoss, Allow::UnknownRole]).is_err());
    let refusal = rebuild(true, &[]).unwrap_err();
    assert_eq!(refusal.objections[0].rule, Rule::LostDisk);
    assert!(
        rebuild(true, &[Allow::DataLoss])
            .unwrap()
            .accepts(Rule::LostDisk)
    );
}
