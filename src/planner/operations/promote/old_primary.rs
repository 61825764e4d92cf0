//! The restart of an old primary: the kubelet's back-off, and whether its pod is known to return as
//! a replica.

use jiff::Timestamp;

use crate::analyze::is_primary_label;
use crate::model::{ContainerName, Known, Phase, Pod, PodName, REVISION_LABEL};
use crate::plan::{
    AppliedWhen, Check, Effect, ObjectRef, PodIs, SetHas, Step, Timeout, Undo, When,
};
use crate::planner::Situation;

/// The back-off before each restart, in seconds. The first restart is immediate.
/// <https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#restart-policy>
const BACKOFF_SECONDS: [u64; 6] = [10, 20, 40, 80, 160, 300];

/// After a container has run for this many seconds, the back-off starts again from zero.
const BACKOFF_RESET_SECONDS: i64 = 600;

/// Returns the back-off, in seconds, if the container stopped now. It follows the last measured
/// one: kubelets can be configured with shorter ones.
pub(in crate::planner) fn next_restart_backoff(
    pod: &Pod,
    container: &ContainerName,
    now: Timestamp,
) -> Known<u64> {
    let Some(state) = pod
        .container_states
        .iter()
        .find(|state| state.name == *container && !state.init)
    else {
        return Known::Unknown("the kubelet reports no state of the container".to_owned());
    };
    if state.restarts == 0 {
        return Known::Value(0);
    }
    let started = if let Phase::Running { since } = state.now {
        since
    } else {
        None
    };
    let Some(started) = started else {
        return Known::Unknown("the kubelet does not report when the container started".to_owned());
    };
    if now.duration_since(started).as_secs() > BACKOFF_RESET_SECONDS {
        return Known::Value(0);
    }
    let Some(ended) = state.last_end.as_ref().and_then(|end| end.at) else {
        return Known::Unknown(
            "the kubelet does not report when the container last stopped".to_owned(),
        );
    };
    let last = u64::try_from(started.duration_since(ended).as_secs()).unwrap_or_default();
    let next = BACKOFF_SECONDS.into_iter().find(|seconds| *seconds > last);
    Known::Value(next.unwrap_or(BACKOFF_SECONDS[BACKOFF_SECONDS.len() - 1]))
}

/// The shortest back-off, in seconds, that is certainly longer than the start of a new pod.
const REPLACE_FROM_SECONDS: u64 = 20;

/// The step that deletes the pod of a stopped primary, so that its member starts without the
/// back-off. `None` if that is short and no new pod `is_wanted`, or if a new pod might differ from
/// this one, or not be scheduled.
pub(in crate::planner) fn replace_pod(
    situation: &Situation<'_>,
    member: &PodName,
    backoff_seconds: u64,
    is_wanted: bool,
) -> Option<Step> {
    let set = situation.workload;
    let pod = situation.pod(member)?;
    let node = situation.node(pod.node.as_ref()?)?;
    let is_schedulable = situation.can_run(member, &[], node);
    let is_same = pod.meta.labels.get(REVISION_LABEL)
        == Some(&situation.database.head.update_revision)
        && !pod
            .meta
            .labels
            .iter()
            .any(|(key, value)| is_primary_label(key, value))
        && !set.claim_templates.is_empty()
        && set.template.ephemeral_volumes.is_empty()
        && (set.keeps_role()
            || !situation.topology.has_manual_roles()
            || set.init_writers(&situation.container(pod)?).is_empty());
    // With OrderedReady, the controller creates no pod while another one is not ready.
    let are_ready = situation.is_ready();
    let grace_seconds = set
        .template
        .grace_seconds
        .and_then(|seconds| u32::try_from(seconds).ok())
        .filter(|seconds| *seconds > 0)?;
    let is_slow = backoff_seconds >= REPLACE_FROM_SECONDS;
    if !is_slow && !is_wanted {
        return None;
    }
    if !is_schedulable || !is_same || !are_ready {
        return None;
    }

    let reason = if is_slow {
        format!("; the kubelet would wait {backoff_seconds} s to restart its container")
    } else {
        String::new()
    };
    let undo = Undo::NotNeeded {
        why: format!("the StatefulSet recreates the pod{reason}"),
    };
    // The switchover must finish, so a deletion that has become harmful is skipped and not refused.
    let applied_when =
        AppliedWhen::Observed(Check::Pod(ObjectRef::of(&pod.meta), PodIs::NotReplaceable));
    let effect = Effect::DeletePod {
        pod: ObjectRef::of(&pod.meta),
        grace_seconds,
    };
    Some(Step {
        when: When::UnlessApplied,
        applied_when,
        ..Step::idempotent(effect, undo, REQUEST_TIMEOUT)
    })
}

/// The annotation with the revision whose pods have restarted as replicas.
pub(in crate::planner) const SAFE_RESTART_ANNOTATION: &str =
    "kubectl-stateful.io/restarts-as-replica";

/// Timeout of one request.
const REQUEST_TIMEOUT: Timeout = Timeout::seconds(30);

/// Whether pods with the revision of a member have restarted as replicas before.
pub(in crate::planner) fn is_safe_restart_recorded(
    situation: &Situation<'_>,
    member: &PodName,
) -> bool {
    let recorded = situation
        .workload
        .meta
        .annotations
        .get(SAFE_RESTART_ANNOTATION)
        .map(String::as_str);
    recorded.is_some() && recorded == situation.pod(member).and_then(Pod::revision)
}

/// Annotates the revision of a member as safe to restart, so that the next switchover does not wait
/// for the restart.
pub(in crate::planner) fn record_safe_restart(situation: &Situation<'_>, member: &PodName) -> Step {
    let revision = situation
        .pod(member)
        .and_then(Pod::revision)
        .unwrap_or_default();
    let value = revision.to_owned();
    let annotated = Check::Set(SetHas::Annotation {
        key: SAFE_RESTART_ANNOTATION.to_owned(),
        value: value.clone(),
    });
    Step {
        when: When::Always,
        requires: Vec::new(),
        effect: Effect::Annotate {
            key: SAFE_RESTART_ANNOTATION.to_owned(),
            value,
        },
        applied_when: AppliedWhen::Observed(annotated),
        ensures: Vec::new(),
        undo: Undo::not_needed("the annotation remains valid"),
        timeout: REQUEST_TIMEOUT,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{ContainerState, End};

    fn backoff_after(restarts: u32, last_backoff: i64, uptime: i64) -> Known<u64> {
        let at = |seconds: i64| Timestamp::from_second(1_000_000 + seconds).expect("a time");
        let state = ContainerState {
            name: "postgres".into(),
            restarts,
            now: Phase::Running {
                since: Some(at(last_backoff)),
            },
            last_end: (restarts > 0).then(|| End {
                at: Some(at(0)),
                ..End::default()
            }),
            ..ContainerState::default()
        };
        let pod = Pod {
            container_states: vec![state],
            ..Pod::default()
        };
        next_restart_backoff(&pod, &"postgres".into(), at(last_backoff + uptime))
    }

    #[test]
    fn the_back_off_grows_with_each_restart() {
        assert_eq!(backoff_after(0, 0, 5), Known::Value(0), "first restart");
        for (last_backoff, next) in [
            (1, 10),
            (11, 20),
            (24, 40),
            (45, 80),
            (90, 160),
            (170, 300),
            (301, 300),
        ] {
            assert_eq!(
                backoff_after(2, last_backoff, 30),
                Known::Value(next),
                "last back-off {last_backoff} s"
            );
        }
        assert_eq!(
            backoff_after(5, 170, 601),
            Known::Value(0),
            "reset after 600 s"
        );
    }

    #[test]
    fn the_back_off_is_unknown_without_the_state_of_the_container() {
        let without_status = Pod::default();
        assert!(
            next_restart_backoff(&without_status, &"postgres".into(), Timestamp::UNIX_EPOCH)
                .value()
                .is_none()
        );
        let state = ContainerState {
            name: "postgres".into(),
            restarts: 1,
            ..ContainerState::default()
        };
        let pod = Pod {
            container_states: vec![state],
            ..Pod::default()
        };
        assert!(
            next_restart_backoff(&pod, &"postgres".into(), Timestamp::UNIX_EPOCH)
                .value()
                .is_none()
        );
    }
}
