//! Sends the requests of a plan as server-side dry runs, which pass through all admission.
//! <https://kubernetes.io/docs/reference/using-api/api-concepts/#dry-run>

use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use serde_json::{Value, json};

use super::needs::{Creation, Demand, Kind, Need, Request};
use super::objects::{Objects, name_of};
use super::remaining::Weight;
use super::{Problem, admitted, config_maps};
use crate::cluster::RequestMode::DryRun;
use crate::cluster::{Api, Cause, Cluster, ClusterError, NamedBy, Ownership, Pv};
use crate::engines;
use crate::execute::effects::binding::temporary_reservation;
use crate::execute::effects::debug::Debugger;
use crate::execute::effects::early_route::Router;
use crate::execute::effects::migrate::Migration;
use crate::execute::effects::{
    adoption, fence, helper, labels, nodes, ownership, replacement, resize, rollout, routing,
    statefulset, volume_snapshots,
};
use crate::model::{Objection, Rule, Snapshot, Verdict, Workload, keeper_name, labels_hint};
use crate::phrase::{Quote, Text, kubectl, quantity, text};
use crate::plan::{DebugTarget, ObjectRef, Plan, RecreateStage, Relocation, ResizeEffect};

const MAX_CONCURRENT_REQUESTS: usize = 16;

/// How often a dry run is sent if the server is busy, or the object has just changed.
const MAX_ATTEMPTS: u32 = 3;

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The limit for a check that cannot refuse the plan. A webhook may have failed together with the
/// primary, and must not delay the end of the outage by its timeouts.
const ADVISORY_TIMEOUT: Duration = Duration::from_secs(5);

/// This webhook refuses to delete a PVC with snapshots only while its PV is not retained.
const VSPHERE_WEBHOOK: &str = "validation.csi.vsphere.vmware.com";

const EXCEPTION_HINT: &str = "ask the owner of that policy to allow the request";

const RESIZE_HINT: &str = "a resize in place needs Kubernetes 1.33, and cannot change the QoS \
    class; change the pod template instead (docs/commands/restart.md)";

/// The result for one need.
#[derive(Default)]
pub(super) struct Trial {
    pub(super) problem: Option<Problem>,
    /// The object of a [`Need::Creation`] or a [`Need::NextPod`], with the known changes of
    /// admission.
    pub(super) created: Option<Value>,
}

/// Returns one result for each demand, in their order.
pub(super) async fn try_all(
    cluster: &Cluster,
    objects: &Objects,
    demands: &[Demand<'_>],
) -> Vec<Trial> {
    let mut trials = Vec::new();
    for (index, demand) in demands.iter().enumerate() {
        let sender = Sender {
            cluster,
            objects,
            plan: demand.source.plan,
        };
        trials.push(Box::pin(async move {
            (index, sender.try_in_time(demand).await)
        }));
    }

    // Unordered, so that a slow answer does not keep the later requests from being sent.
    let mut results: Vec<(usize, Trial)> = stream::iter(trials)
        .buffer_unordered(MAX_CONCURRENT_REQUESTS)
        .collect()
        .await;
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, trial)| trial).collect()
}

/// Lets the quotas and the nodes be checked for the pods that admission would create.
pub(super) fn replace_estimates(demands: &mut [Demand<'_>], trials: &[Trial]) {
    let mut next_pod = None;
    for (demand, trial) in demands.iter_mut().zip(trials) {
        if matches!(demand.need, Need::NextPod(_)) {
            next_pod = trial.created.as_ref();
        } else if let Need::Takes(Kind::Pod, estimate) | Need::Room(estimate, _) = &mut demand.need
            && let Some(pod) = next_pod
        {
            estimate.clone_from(pod);
        }
    }
}

/// Tries the fence on one PV of the database, for [`Snapshot::fence_denial`]. Any failure other
/// than a denial is left to the preflight of the plan.
pub(crate) async fn fence_denial(cluster: &Cluster, snapshot: &Snapshot) -> Option<String> {
    if snapshot.are_volumes_read_only {
        return None;
    }
    let (set, name) = unfenced_volume(snapshot)?;
    let meta = &set.meta;
    let ownership = Ownership::new(
        cluster,
        &meta.namespace,
        &meta.name,
        vec![&meta.uid],
        NamedBy::User,
    )
    .with_mode(DryRun);
    let volumes = cluster.cluster_scoped::<PersistentVolume>();
    let trial = async {
        let volume = volumes.get(name).await.ok()?;
        let patch = temporary_reservation(&volume, &keeper_name(volume.claim_name(), name));
        ownership
            .volume(&volume)
            .await
            .ok()?
            .patch(patch)
            .await
            .err()
    };
    let error = tokio::time::timeout(ADVISORY_TIMEOUT, trial).await.ok()??;

    match problem_of(&format!("patch pv/{name}"), &error) {
        Problem::Obstacle(objection) if objection.rule == Rule::Admission => Some(objection.reason),
        Problem::Obstacle(_) | Problem::Skipped(_) | Problem::Untestable(_) => None,
    }
}

/// The name of the first PV of a member that a fence would change, with its StatefulSet.
fn unfenced_volume(snapshot: &Snapshot) -> Option<(&Workload, &str)> {
    for set in &snapshot.workloads {
        for ordinal in set.ordinals() {
            for (_, claim) in snapshot.own_claims(set, &set.pod_name(ordinal)) {
                if let Some((_, volume)) = snapshot.volume_of(set, &claim)
                    && !volume.is_fenced()
                {
                    return Some((set, volume.meta.name.as_str()));
                }
            }
        }
    }
    None
}

/// Sends the dry runs of one plan.
struct Sender<'a> {
    cluster: &'a Cluster,
    objects: &'a Objects,
    plan: &'a Plan,
}

impl Sender<'_> {
    async fn try_in_time(&self, demand: &Demand<'_>) -> Trial {
        let trial = Box::pin(self.try_need(demand));
        if demand.weight == Weight::Required {
            return trial.await;
        }
        tokio::time::timeout(ADVISORY_TIMEOUT, trial)
            .await
            .unwrap_or_else(|_| {
                let subject = format!("\"{}\" (no response in time)", demand.source.effect);
                Trial {
                    problem: Some(Problem::Skipped(subject)),
                    created: None,
                }
            })
    }

    async fn try_need(&self, demand: &Demand<'_>) -> Trial {
        let problem = match &demand.need {
            Need::Creation(creation) => return self.try_creation(demand, *creation).await,
            Need::Change(action, request) => self.try_change(action, request).await,
            Need::NextPod(manifest) => return Box::pin(self.try_next_pod(manifest)).await,
            Need::ConfigMaps(pod) => config_maps::check(self.cluster, self.plan, pod).await,
            Need::LastingVolume(planned) => self.check_volume(planned).await,
            Need::EndOfUse(pod, claim) => {
                // The replacement of a PVC does not wait for a pod whose node is down.
                if nodes::is_down(self.cluster, pod.node()).await == Ok(true) {
                    None
                } else {
                    Some(self.objects.objection_to_user(pod, claim).into())
                }
            }
            Need::FileOwners(relocation) => {
                match Box::pin(self.migration(relocation).check_owners()).await {
                    Ok(Verdict::Passes) => None,
                    // The first pass of the copy finds the same, while the member still runs.
                    Ok(Verdict::Fails(objection)) if objection.is_unknown() => {
                        Some(Problem::Skipped(objection.reason))
                    }
                    Ok(Verdict::Fails(objection)) => Some(objection.into()),
                    Err(error) => Some(Problem::unanswered("the owners of the files", &error)),
                }
            }
            Need::Unmet(objection) => Some(Problem::Obstacle(objection.clone())),
            Need::Untestable(subject) => Some(Problem::Untestable((*subject).to_owned())),
            Need::Takes(..) | Need::Grows(_) | Need::Frees(..) | Need::Room(..) => None,
        };
        Trial {
            problem,
            created: None,
        }
    }

    async fn try_change(&self, action: &str, request: &Request<'_>) -> Option<Problem> {
        let error = retrying(|| Box::pin(self.send(request))).await.err()?;

        if let Request::Delete {
            kind: Kind::Pvc,
            name,
            ..
        } = request
            && error.is_from_webhook(VSPHERE_WEBHOOK)
            && self
                .plan
                .steps()
                .all(|step| step.effect.deleted_storage().is_none())
        {
            return Some(Problem::Untestable(format!(
                "the deletion of pvc/{name} once its PV is retained"
            )));
        }
        // The ledger reports the quota, with the amount that all new PVCs need.
        if let Request::Resize(ResizeEffect::Recreate(RecreateStage::CreateClaims, _)) = request
            && error.is_quota_exceeded()
        {
            return None;
        }
        // Older servers do not have the subresource.
        if let Request::Resize(ResizeEffect::Pod { .. }) = request
            && !error.is_outcome_unknown()
        {
            return Some(denial(action, &error.to_string()).fix(RESIZE_HINT).into());
        }
        Some(problem_of(action, &error))
    }

    async fn try_creation(&self, demand: &Demand<'_>, creation: Creation<'_>) -> Trial {
        let mut manifest = match retrying(|| Box::pin(self.manifest(creation))).await {
            Ok(manifest) => manifest,
            // A taint keeps the copy pod off its node.
            Err(ClusterError::Blocked(why)) => {
                return Trial {
                    problem: Some(Rule::Admission.permanent(why.without_flags()).into()),
                    created: None,
                };
            }
            Err(error) => {
                let action = demand.source.effect.to_string();
                return Trial {
                    problem: Some(problem_of(&action, &error)),
                    created: None,
                };
            }
        };
        let name = name_of(&manifest);
        if matches!(creation, Creation::Keeper { .. }) && self.objects.claim(name).is_some() {
            return Trial::default();
        }

        let action = format!("create {}/{name}", creation.kind());
        let answer = retrying(|| Box::pin(self.create(creation.kind(), &manifest))).await;
        let error = match answer {
            Ok(admitted) => {
                return Trial {
                    problem: None,
                    created: Some(admitted),
                };
            }
            Err(error) => error,
        };
        if creation.kind() == Kind::Pod {
            admitted::apply_refused_amounts(&mut manifest, &error);
        }
        let problem = if is_admitted(&error) {
            None
        } else if let Some(volume) = optional_keeper(demand) {
            Some(without_keeper(volume, &error.to_string()).into())
        } else {
            let mut problem = problem_of(&action, &error);
            if let Problem::Obstacle(objection) = &mut problem
                && objection.fix.is_some()
            {
                objection.fix = Some(text!(
                    "{}; or {EXCEPTION_HINT}",
                    self.how_to_label(creation)
                ));
            }
            Some(problem)
        };
        Trial {
            problem,
            created: Some(manifest),
        }
    }

    fn how_to_label(&self, creation: Creation<'_>) -> Text {
        let workload = &self.plan.workload;
        let Creation::NextClaim { old, .. } = creation else {
            return labels_hint(&workload.namespace, &workload.name);
        };
        let label = kubectl(
            "label pvc {} -n {} KEY=VALUE",
            &[&old.name(), &workload.namespace],
        );
        text!(
            "if the policy requires labels, add them to the current PVC: {}",
            label
        )
    }

    async fn try_next_pod(&self, manifest: &Value) -> Trial {
        let (problem, next) = tokio::join!(
            self.check_next_pod(manifest),
            admitted::read(self.cluster, self.plan, self.objects, manifest),
        );
        Trial {
            problem: problem.or(next.doubt),
            created: Some(next.pod),
        }
    }

    async fn check_next_pod(&self, manifest: &Value) -> Option<Problem> {
        let pods = self.pods();
        let error = retrying(|| pods.dry_run_create(manifest)).await.err()?;
        if is_admitted(&error) {
            return None;
        }
        if matches!(error, ClusterError::Forbidden { .. }) {
            return Some(Problem::unanswered("the admission of new pods", &error));
        }

        let member = name_of(manifest);
        let problem = problem_of(&format!("create the next pod of {member}"), &error);
        let Problem::Obstacle(objection) = &problem else {
            return Some(problem);
        };
        if objection.rule == Rule::Deleting {
            return Some(problem);
        }
        // The dry run has the name of the user, and the real request that of the controller.
        let overridable = Rule::NextPod
            .objection(objection.kind, objection.reason.as_str())
            .about(member.into())
            .fix(
                "create any missing object, or change the pod template or the policy; an override \
                 is safe only if the policy exempts the StatefulSet controller",
            );
        Some(overridable.into())
    }

    async fn check_volume(&self, planned: &ObjectRef) -> Option<Problem> {
        let name = &planned.name;
        match self.volume(planned).await {
            Ok(volume) if volume.is_terminating() => {
                let objection = Rule::Volume
                    .permanent(format!("pv/{name} is terminating"))
                    .requirement("the PV must outlast its PVC")
                    .fix("create it again: see volume-terminating in docs/findings.md");
                Some(objection.into())
            }
            Ok(_) => None,
            Err(error) => Some(Problem::unread(self.plan, &format!("pv/{name}"), &error)),
        }
    }

    async fn send(&self, request: &Request<'_>) -> Result<(), ClusterError> {
        let cluster = self.cluster;
        let workload = &self.plan.workload;
        let namespace = &workload.namespace;
        match request {
            Request::Patch { kind, name, patch } => match kind {
                Kind::Pod => self.pods().patch(name, patch).await.map(drop),
                Kind::Pvc => self.claims().patch(name, patch).await.map(drop),
            },
            Request::Delete { kind, name, uid } => match kind {
                Kind::Pod => self.pods().delete(name, uid).await,
                Kind::Pvc => self.claims().delete(name, uid).await,
            },
            Request::Evict { name, uid } => {
                // A PDB that does not allow the eviction now only makes the step wait.
                cluster.evict(namespace, name, uid, None, DryRun).await?;
                Ok(())
            }
            Request::SetAside { claim, volume } => {
                let volume = self.volume(volume).await?;
                let patch = temporary_reservation(&volume, &keeper_name(claim, volume.name()));
                self.patch_volume(&volume, patch).await
            }
            Request::Take { claim, volume } => {
                let volume = self.volume(volume).await?;
                let patch = adoption::taking(self.plan, &volume, claim);
                self.ownership()
                    .named_volume(&volume)
                    .await?
                    .patch(patch)
                    .await
                    .map(drop)
            }
            Request::Reserve { claim, volume } => {
                let volume = self.volume(volume).await?;
                self.patch_volume(&volume, temporary_reservation(&volume, claim))
                    .await
            }
            Request::DeleteVolume { volume, orphaned } => {
                let volume = self.volume(volume).await?;
                if *orphaned {
                    return self.ownership().volume(&volume).await?.delete().await;
                }
                let patch = json!({"spec": {"persistentVolumeReclaimPolicy": "Delete"}});
                self.patch_volume(&volume, patch).await
            }
            Request::Scale { from, to } => {
                statefulset::scale(cluster, workload, *from, *to, DryRun).await
            }
            Request::Label { pod, key, to } => {
                let current = ObjectRef {
                    name: pod.name().to_owned(),
                    uid: pod.uid().into(),
                };
                routing::set_label(
                    cluster,
                    namespace,
                    &current,
                    key,
                    pod.label(key),
                    *to,
                    DryRun,
                )
                .await
            }
            Request::Annotate { key, value } => {
                statefulset::annotate(cluster, workload, key, value, DryRun).await
            }
            Request::FreezeRollout { set, frozen } => {
                rollout::freeze(cluster, set, *frozen, DryRun).await
            }
            Request::SetTemplate { set, from, to } => {
                rollout::set_template(cluster, set, from, to, DryRun).await
            }
            Request::Resize(effect) => {
                Box::pin(resize::advance(cluster, self.plan, effect, DryRun))
                    .await
                    .map(drop)
            }
            Request::Snapshot { claim, class } => {
                volume_snapshots::dry_run(cluster, self.plan, claim, class).await
            }
            Request::Selector {
                service,
                key,
                from,
                to,
            } => routing::set_selector(cluster, namespace, service, key, from, to, DryRun).await,
            Request::Publish(route) => {
                let plan = self.plan;
                let router = Router {
                    cluster,
                    plan,
                    route,
                };
                router.try_open().await
            }
            Request::Endpoint { list, from, to } => {
                routing::replace_endpoint(cluster, namespace, list, &[*from], to, DryRun).await
            }
            Request::Cordon { node, cordoned } => {
                nodes::cordon(cluster, self.plan, node, *cordoned, DryRun).await
            }
            Request::Taint { node, add } => {
                nodes::set_taint(cluster, self.plan, node, *add, DryRun).await
            }
            Request::OutOfService {
                node,
                tainted,
                member,
            } => {
                nodes::set_out_of_service(cluster, self.plan, node, *tainted, member, DryRun).await
            }
        }
    }

    /// The manifest that the effect itself sends.
    async fn manifest(&self, creation: Creation<'_>) -> Result<Value, ClusterError> {
        let workload = &self.plan.workload;
        match creation {
            Creation::HelperPod(pod) => {
                let argv = engines::argv(&pod.operation).map_err(ClusterError::Malformed)?;
                helper::build(self.cluster, self.plan, &self.plan.id, pod, &argv).await
            }
            Creation::DebugPod(target, stage) => {
                Box::pin(self.debugger(target).pod_manifest(stage)).await
            }
            Creation::SavedClaim(target, claim) => {
                Box::pin(self.debugger(target).saved_manifest(claim)).await
            }
            Creation::CopyPod(relocation, side) => {
                self.migration(relocation).copy_pod_manifest(side).await
            }
            Creation::CopyClaim {
                relocation,
                relocated,
                old,
            } => {
                self.migration(relocation)
                    .copy_claim_manifest(relocated, old)
                    .await
            }
            Creation::Restored { snapshot, own } => {
                volume_snapshots::restored_manifest(self.cluster, workload, snapshot, own).await
            }
            Creation::Keeper { claim, volume } => {
                let mut keeper = fence::keeper_claim(claim, &self.volume(volume).await?);
                labels::label_claim(self.cluster, workload, &mut keeper).await?;
                Ok(keeper)
            }
            Creation::NextClaim {
                old,
                volume,
                change,
            } => {
                let mut claim = replacement::next_claim(old, &self.volume(volume).await?);
                if let Some(new) = change {
                    claim["spec"]["storageClassName"] = json!(new.class);
                    claim["spec"]["resources"]["requests"]["storage"] = json!(quantity(new.bytes));
                    if let Some(mode) = new.access_mode {
                        claim["spec"]["accessModes"] = json!([mode]);
                    }
                }
                Ok(claim)
            }
        }
    }

    async fn create(&self, kind: Kind, manifest: &Value) -> Result<Value, ClusterError> {
        match kind {
            Kind::Pod => Ok(self.pods().dry_run_create(manifest).await?.json().clone()),
            Kind::Pvc => Ok(self.claims().dry_run_create(manifest).await?.json().clone()),
        }
    }

    fn debugger<'d>(&'d self, target: &'d DebugTarget) -> Debugger<'d> {
        Debugger {
            cluster: self.cluster,
            plan: self.plan,
            target,
        }
    }

    fn migration<'m>(&'m self, relocation: &'m Relocation) -> Migration<'m> {
        Migration {
            cluster: self.cluster,
            workload: &self.plan.workload,
            run: self.plan.original_run(),
            plan: self.plan,
            relocation,
            final_copy: None,
        }
    }

    async fn volume(&self, planned: &ObjectRef) -> Result<Pv, ClusterError> {
        // Without a name, the request would be a list.
        if planned.name.is_empty() {
            return Err(ClusterError::NotFound(text!("the PVC has no PV")));
        }
        self.volumes().get_same(&planned.name, &planned.uid).await
    }

    async fn patch_volume(&self, volume: &Pv, patch: Value) -> Result<(), ClusterError> {
        self.ownership()
            .volume(volume)
            .await?
            .patch(patch)
            .await
            .map(drop)
    }

    fn ownership(&self) -> Ownership<'_> {
        ownership(self.cluster, self.plan).with_mode(DryRun)
    }

    fn pods(&self) -> Api<'_, Pod> {
        self.cluster
            .namespaced::<Pod>(&self.objects.namespace)
            .with_mode(DryRun)
    }

    fn claims(&self) -> Api<'_, PersistentVolumeClaim> {
        self.cluster
            .namespaced::<PersistentVolumeClaim>(&self.objects.namespace)
            .with_mode(DryRun)
    }

    fn volumes(&self) -> Api<'_, PersistentVolume> {
        self.cluster.cluster_scoped()
    }
}

async fn retrying<T, F>(request: impl Fn() -> F) -> Result<T, ClusterError>
where
    F: Future<Output = Result<T, ClusterError>>,
{
    for _ in 1..MAX_ATTEMPTS {
        match request().await {
            Err(error) if error.is_transient() || matches!(error, ClusterError::Outdated(_)) => {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            answer => return answer,
        }
    }
    request().await
}

/// The volume of a keeper PVC without which the plan works too.
pub(super) fn optional_keeper<'a>(demand: &Demand<'a>) -> Option<&'a str> {
    if demand.weight == Weight::Advisory
        && let Need::Creation(Creation::Keeper { volume, .. }) = demand.need
    {
        return Some(&volume.name);
    }
    None
}

pub(super) fn without_keeper(volume: &str, why: &str) -> Objection {
    Rule::Admission.permanent(format!(
        "pv/{volume} is kept without a PVC, so it looks unused, and no helper pod can mount it: \
         {why}"
    ))
}

/// Whether the creation of an object has passed all policies. Quotas are the last admission plugin,
/// and the name is compared after them. A quota still counts the objects that the plan deletes
/// first, so the ledger decides about it.
fn is_admitted(error: &ClusterError) -> bool {
    matches!(error, ClusterError::Conflict(_)) || error.is_quota_exceeded()
}

fn denial(action: &str, message: &str) -> Objection {
    Rule::Admission.permanent(format!(
        "the API server refuses to {action}: {}",
        Quote::new(message)
    ))
}

/// Interprets the error of a dry run.
fn problem_of(action: &str, error: &ClusterError) -> Problem {
    let subject = format!("the request to {action}");
    match error {
        // A dry run does not see the results of earlier steps.
        ClusterError::Conflict(_)
        | ClusterError::Blocked(_)
        | ClusterError::Outdated(_)
        | ClusterError::NotFound(_) => Problem::Untestable(subject),
        // The step itself sends this request, so it is not optional.
        ClusterError::Forbidden { .. } => denial(action, &error.to_string()).into(),
        ClusterError::Server { message, cause, .. } if !error.is_transient() => {
            let objection = denial(action, message);
            match cause {
                Some(Cause::NamespaceTerminating) => Rule::Deleting
                    .permanent("the namespace is being deleted")
                    .into(),
                Some(Cause::DryRunUnsupported) => {
                    Problem::Skipped(format!("{subject} ({message})"))
                }
                Some(Cause::Policy) => objection.fix(EXCEPTION_HINT).into(),
                Some(Cause::LimitRange) => objection
                    .requirement(
                        "the LimitRanges of the namespace must allow the objects that are created \
                         again",
                    )
                    .into(),
                Some(Cause::Quota | Cause::WebhookDown | Cause::ServerStarting) | None => {
                    objection.into()
                }
            }
        }
        ClusterError::Server { .. }
        | ClusterError::Config(_)
        | ClusterError::Unreadable(_)
        | ClusterError::Credentials(_)
        | ClusterError::Unauthorized { .. }
        | ClusterError::NotServed { .. }
        | ClusterError::Unreachable { .. }
        | ClusterError::TimedOut(_)
        | ClusterError::Expired
        | ClusterError::KubeletUnreachable { .. }
        | ClusterError::Malformed(_) => Problem::unanswered(&subject, error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forbidden_request_of_a_step_is_an_obstacle() {
        let action = "delete persistentvolumeclaims".to_owned();
        let problem = problem_of("delete pvc/data", &ClusterError::Forbidden { action });
        assert!(matches!(problem, Problem::Obstacle(_)));
    }
}
