use super::*;
use crate::engines::tests::{blockers_of, findings_of, pod, roles, shown_states, without_pod};
use crate::model::ObjectionKind;
use crate::phrase::text;

const ROLE_NAMES: RoleNames = RoleNames {
    leader: "leader",
    follower: "follower",
    learner: "learner",
    unlisted_hint: || text!("it does not count for the quorum"),
};

/// Pods db-0, db-1 and so on. Each letter is the state of a member: L leader, f follower, l
/// learner, x no leader, else no response.
fn pods(states: &str) -> Vec<Pod> {
    (0..states.len())
        .map(|ordinal| pod(&format!("db-{ordinal}")))
        .collect()
}

fn voting_group<'a>(pods: &'a [Pod], states: &str, members: Vec<VotingMember>) -> VotingGroup<'a> {
    let part = |letter| match letter {
        'L' => Ok(RaftRole::Leader),
        'f' => Ok(RaftRole::Follower),
        'l' => Ok(RaftRole::Learner),
        'x' => Ok(RaftRole::NoLeader),
        _ => Err("no response".to_owned()),
    };
    let report = |(pod, letter): (&'a Pod, char)| {
        let role = part(letter);
        MemberReport {
            pod,
            id: role.is_ok().then(|| pod.meta.name.clone()),
            role,
        }
    };
    VotingGroup {
        reports: pods.iter().zip(states.chars()).map(report).collect(),
        members: Known::Value(members),
        role_names: &ROLE_NAMES,
    }
}

fn voting_members(number: usize) -> Vec<VotingMember> {
    (0..number)
        .map(|ordinal| voting_member(&format!("db-{ordinal}")))
        .collect()
}

fn voting_member(name: &str) -> VotingMember {
    VotingMember {
        id: name.to_owned(),
        name: name.to_owned(),
        is_voter: true,
        reachable: Known::unknown("no pod of this StatefulSet"),
        hosts: vec![format!("{name}.db")],
    }
}

/// The reasons not to take db-0 down.
fn first_pod_blockers(states: &str, voters: usize) -> Vec<String> {
    let pods = pods(states);
    let topology = voting_group(&pods, states, voting_members(voters))
        .topology(&Workload::default(), Known::unknown(""));
    blockers_of(&topology, "db-0")
}

/// The reasons not to remove the last member; `remaining` pods remain.
fn removal_objections(
    states: &str,
    members: Vec<VotingMember>,
    remaining: usize,
) -> Vec<(ObjectionKind, String)> {
    let mut pods = pods(states);
    for pod in &mut pods {
        pod.meta.uid = pod.meta.name.as_str().into();
    }
    let request = RemovalRequest {
        removed_later: Vec::new(),
        throttle: None,
        workload: &Workload::default(),
        name: format!("db-{}", states.len() - 1).as_str().into(),
        container: None,
        remaining: pods.iter().take(remaining).map(|pod| (pod, None)).collect(),
    };
    let found = voting_group(&pods, states, members).removal_objections(&request);
    found
        .into_iter()
        .map(|one| (one.kind, one.reason))
        .collect()
}

#[test]
fn half_of_the_voters_are_no_majority() {
    let cases = [
        (0, 0, false),
        (1, 1, true),
        (1, 2, false),
        (2, 3, true),
        (2, 4, false),
        (3, 5, true),
    ];
    for (part, voters, expected) in cases {
        assert_eq!(is_majority(part, voters), expected, "{part} of {voters}");
    }
}

#[test]
fn a_member_is_safe_to_stop_if_a_majority_of_all_voters_remains() {
    let none: [&str; 0] = [];
    assert_eq!(first_pod_blockers("Lff", 3), none);
    assert_eq!(
        first_pod_blockers("Lffx?", 5),
        ["quorum? it is unknown whether db-4 is up (no response)"]
    );
    assert_eq!(first_pod_blockers("Lfffx", 5), none);
    assert_eq!(
        first_pod_blockers("Lf", 2),
        ["quorum: 1 of 2 voters would remain; a quorum needs 2"]
    );
    assert_eq!(
        first_pod_blockers("L", 1),
        ["quorum: 0 of 1 voter would remain; a quorum needs 1"]
    );
    assert_eq!(
        first_pod_blockers("Lfx", 3),
        ["quorum: 1 of 3 voters would remain; a quorum needs 2"]
    );
    // An isolated member cannot vote anyway. If all are isolated, each may be the one that is
    // needed.
    assert_eq!(first_pod_blockers("xLf", 3), none);
    assert_eq!(
        first_pod_blockers("xx?", 3),
        ["quorum: 0 of 3 voters would remain; a quorum needs 2"]
    );
}

#[test]
fn a_removal_needs_a_majority_of_the_remaining_voters() {
    let too_small = |left: usize| {
        (
            ObjectionKind::Permanent,
            format!("{left} members would remain"),
        )
    };
    assert_eq!(removal_objections("Lfff", voting_members(4), 3), []);
    assert_eq!(
        removal_objections("Lff", voting_members(3), 2),
        [too_small(2)]
    );
    let quorum_loss = (
        ObjectionKind::Transient,
        "1 of 2 voters would remain; a quorum needs 2".to_owned(),
    );
    assert_eq!(
        removal_objections("Lxf", voting_members(3), 2),
        [quorum_loss, too_small(2)]
    );
    assert_eq!(
        removal_objections("L", voting_members(1), 0),
        [(ObjectionKind::Permanent, "no voter would remain".to_owned())]
    );
    // A member without a vote does not change the quorum.
    let mut with_learner = voting_members(3);
    with_learner[2].is_voter = false;
    assert_eq!(removal_objections("Lfl", with_learner, 2), []);
    // It leads a cluster of its own.
    let other_cluster =
        "db-2 is not in the cluster of the remaining members, but serves data of its own";
    assert_eq!(
        removal_objections("LfL", voting_members(2), 2),
        [(ObjectionKind::Permanent, other_cluster.to_owned())]
    );
    // The cluster continues in another StatefulSet, and no pod remains in which to remove the
    // member.
    assert_eq!(
        removal_objections("L", voting_members(3), 0),
        [(
            ObjectionKind::Permanent,
            "no pod of statefulset/ would remain".to_owned()
        )]
    );
    // Members of other StatefulSets count, but it is unknown whether they are up.
    let why = "it is unknown whether db-3 is up (no pod of this StatefulSet)".to_owned();
    assert_eq!(
        removal_objections("Lxf", voting_members(4), 2),
        [(ObjectionKind::Unknown, why)]
    );
}

#[test]
fn a_pod_that_does_not_respond_is_unlisted_only_if_all_entries_have_other_pods() {
    let pods = pods("Lf?");
    let topology_of = |members| {
        voting_group(&pods, "Lf?", members).topology(&Workload::default(), Known::unknown(""))
    };
    let out = topology_of(voting_members(2));
    assert_eq!(
        (roles(&out)[2], shown_states(&out)[2]),
        (Some(Role::Detached), Some("not listed"))
    );
    assert_eq!(roles(&topology_of(voting_members(3)))[2], None);
    // The entry without a pod may be the member that does not respond, under another name.
    let other = topology_of(
        voting_members(2)
            .into_iter()
            .chain([voting_member("other")])
            .collect(),
    );
    assert_eq!(
        (roles(&other)[2], without_pod(&other)),
        (None, Some(vec!["other"]))
    );
}

#[test]
fn a_member_is_not_safe_to_stop_if_it_is_in_another_cluster_or_not_found_in_the_list() {
    let pods = pods("LfL");
    let topology = voting_group(&pods, "LfL", voting_members(2))
        .topology(&Workload::default(), Known::unknown(""));
    assert_eq!(
        blockers_of(&topology, "db-2"),
        ["clusters: it is not in the cluster of the other members"]
    );
    // The list has the addresses of load balancers.
    let elsewhere = (0..3)
        .map(|at| voting_member(&format!("lb-{at}")))
        .collect();
    let mut group = voting_group(&pods, "Lff", elsewhere);
    for report in &mut group.reports {
        report.id = None;
    }
    let topology = group.topology(&Workload::default(), Known::unknown(""));
    let why = "quorum? its vote is unknown (no entry of the member list has its name or address)";
    assert_eq!(blockers_of(&topology, "db-1"), [why]);
}

#[test]
fn a_running_member_that_is_not_listed_is_reported() {
    let pods = pods("Lff");
    let topology = voting_group(&pods, "Lff", voting_members(2))
        .topology(&Workload::default(), Known::unknown(""));
    assert_eq!(
        topology.cluster.as_deref(),
        Some("2 of 2 voters up, leader db-0")
    );
    let message = "pod/db-2 is running but is not in the member list";
    assert_eq!(
        findings_of(&topology),
        [(Severity::Warning, Code::PodWithoutMember, message)]
    );
    assert_eq!(blockers_of(&topology, "db-2"), [""; 0]);
}

#[test]
fn an_unresponsive_member_among_separate_clusters_does_not_count_as_removed() {
    let objections = removal_objections("LL?", voting_members(1), 2);
    assert!(
        matches!(objections.as_slice(), [(ObjectionKind::Unknown, _)]),
        "{objections:?}"
    );
}
