//! The two plans of an adoption.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::files::Files;
use super::{Adopt, Planning, Source, replicas};
use crate::engine_api::data_directory::{
    ARRANGE, DataFormat, INSPECT, REQUIRE_EMPTY, SET_ASIDE, VolumeContent,
};
use crate::model::{ClaimName, Rule, Volume, VolumeSource, helper_pod_name, keeper_name};
use crate::phrase::{Quote, Text, bytes, duration, few, kubectl, text};
use crate::plan::{
    Adoption, AdoptionStage, AppliedWhen, Check, Comparison, Effect, Goal, HelperPod,
    HelperVolumes, MemberIs, ObjectRef, OnFailure, OnInterruption, Operation, Phase, Plan,
    RESTORED_PREFIX, Returns, RolesHave, RunId, Sequence, Step, Summary, Timeout, Undo, VolumeIs,
    WholeVolume, restored_claim,
};
use crate::planner::parts::downtime::{self, Downtime, Start, Work};
use crate::planner::parts::draft::Draft;
use crate::planner::parts::{helper, hold, images};
use crate::planner::{Refusal, START_TIMEOUT};

/// The timeout for the volume controller.
pub(super) const BIND_TIMEOUT: Timeout = Timeout::seconds(120);

/// Some drivers copy all data of a snapshot before its PVC is bound.
const RESTORE_TIMEOUT: Timeout = Timeout::seconds(60 * 60);

pub(super) fn undo_by(effect: Effect) -> Undo {
    Undo::by(effect, AppliedWhen::Idempotent, Vec::new())
}

/// A bare "/" would read as the root of a container or of a node.
fn place_on_volume(path: &str) -> String {
    if path == "/" {
        "the top of its volume".to_owned()
    } else {
        format!("{path} on its volume")
    }
}

/// Steps that are undone at once if the run stops.
fn preparation(steps: Vec<Step>) -> Phase {
    Phase {
        on_failure: OnFailure::RollBack,
        on_interruption: OnInterruption::RollBack,
        ..Phase::of(steps)
    }
}

impl Planning<'_> {
    /// Plans the helper pods that read both volumes. Only a restored PVC remains of this run.
    pub fn inspection(&self, id: RunId, now: Timestamp) -> Result<Plan, Refusal> {
        let request = self.request;
        let member = &request.member;
        let accepted = request
            .overrides
            .accept(self.objections_to_inspection())
            .map_err(|remaining| self.refusal(remaining))?;
        let mut plan = self.situation.plan(
            id,
            now,
            Goal::Inspect {
                pod: member.clone(),
            },
            accepted,
        );

        let mut steps = Vec::new();
        let source = self.source_name();
        match self.source {
            Source::Own => steps.extend(self.read(self.claim.name(), &source, START_TIMEOUT)),
            Source::Volume(volume) => {
                if let Some(claim) = self.local_claim(volume) {
                    steps.extend(self.read(claim.clone(), &source, START_TIMEOUT));
                } else {
                    steps.push(self.take(volume));
                    steps.extend(self.read(self.keeper(volume), &source, START_TIMEOUT));
                    let undo = Undo::not_needed("the PV is as before the run");
                    steps.push(Step::idempotent(self.give_back(volume), undo, BIND_TIMEOUT));
                }
            }
            Source::Snapshot(snapshot) => {
                let restore = self.effect(AdoptionStage::Restore {
                    snapshot: snapshot.clone(),
                });
                let discard = self.effect(AdoptionStage::Discard {
                    snapshot: snapshot.clone(),
                });
                steps.push(Step::idempotent(restore, undo_by(discard), BIND_TIMEOUT));
                steps.extend(self.read(restored_claim(snapshot), &source, RESTORE_TIMEOUT));
                plan.notes.push(text!(
                    "unless it is adopted, the new PVC stays until {}",
                    self.situation.command("undo", "")
                ));
            }
        }

        // A pod that has never run may wait for a volume that cannot be mounted.
        let is_readable = self.current.is_some() && self.pod.has_run() && !self.is_exclusive();
        if is_readable && !matches!(self.source, Source::Own) {
            let own = format!("pvc/{}", self.claim.meta.name);
            steps.extend(self.read(self.claim.name(), &own, START_TIMEOUT));
        }

        plan.notes.extend(self.user_note("until it has been read"));
        plan.summary = Summary::of_result(format!(
            "no file changes, and {member} is not stopped; `adopt` then shows the data, and a \
             second plan"
        ));
        Ok(plan.with_phases([preparation(steps)]))
    }

    /// Plans the adoption. `reports` has the output of the inspection for each PVC.
    pub fn adoption(
        &self,
        reports: &BTreeMap<ClaimName, String>,
        id: RunId,
        now: Timestamp,
    ) -> Result<Plan, Refusal> {
        let request = self.request;
        let member = &request.member;
        let own = self.claim.name();
        let current = reports
            .get(&own)
            .map(String::as_str)
            .and_then(VolumeContent::parse);
        let report = match self.source {
            Source::Own => reports.get(&own),
            Source::Volume(volume) => {
                let of_keeper = reports.get(&self.keeper(volume));
                of_keeper.or_else(|| {
                    reports.get(
                        volume
                            .keeper
                            .as_ref()
                            .or(volume.claim.as_ref().map(|claim| &claim.name))?,
                    )
                })
            }
            Source::Snapshot(_) => None,
        };
        let report = report.map_or("no report", String::as_str);
        let Some(content) = VolumeContent::parse(report) else {
            let reason = format!(
                "the helper pod could not read {}: {}",
                request.source,
                Quote::brief(report)
            );
            return Err(self.refusal(vec![Rule::NotRead.permanent(reason)]));
        };

        let files = self
            .files(&content, current.as_ref())
            .map_err(|objection| self.refusal(vec![objection]))?;
        let mut objections = self.objections();
        objections.extend_from_slice(&files.objections);
        let accepted = request
            .overrides
            .accept(objections)
            .map_err(|remaining| self.refusal(remaining))?;

        let mut plan = self.situation.plan(
            id,
            now,
            Goal::Adopt {
                pod: member.clone(),
            },
            accepted,
        );
        plan.summary = self.summary(&files, current.as_ref());
        plan.notes = self.notes(&files, &content);
        plan.notes.extend(self.user_note("for good"));
        plan.cleanup_notes.extend(self.way_back_note(&plan.id));
        let fenced = self.replicas_to_rebuild();
        let stopped = downtime::stopped(self.situation, member, Returns::Replaced);
        let mut working = fenced.clone();
        working.retain(|replica| downtime::is_working(self.situation, replica));
        let downtime = Downtime::together_with(self.situation, stopped, &working);
        if !fenced.is_empty() {
            plan.left_down = fenced.iter().copied().map(replicas::left_down).collect();
            plan.part_of = Some(Sequence::Adoption {
                replicas: fenced.into_iter().cloned().collect(),
            });
        }
        Ok(downtime.plan(Draft::new(plan), self.work(&files, current.as_ref())))
    }

    fn work(&self, files: &Files<'_>, current: Option<&VolumeContent>) -> Work {
        let member = &self.request.member;
        let stop = self.effect(AdoptionStage::Stop);
        let mut while_serving = Vec::new();
        let mut down = Vec::new();
        if let Source::Volume(volume) = self.source {
            let take = self.take(volume);
            let mut arrange = self.arrange(&self.keeper(volume), files);
            if let Some(last) = arrange.last_mut() {
                // The helper pod of the undo needs the keeper, for which a swap does not wait.
                last.undo = undo_by(take.effect.clone());
            }
            while_serving.push(take);
            while_serving.extend(arrange);
            let is_empty = current.is_some_and(|content| content.is_empty);
            if is_empty {
                down.extend(self.require_empty());
            }
            down.push(self.swap(volume, is_empty));
        } else {
            down.extend(self.arrange(&self.claim.name(), files));
        }
        down.push(Step {
            undo: undo_by(stop.clone()),
            ..hold::start(member, Vec::new())
        });

        let mut before = Vec::new();
        for replica in self.replicas_to_rebuild() {
            before.extend(replicas::fence_and_stop(self.situation, replica));
        }
        let mut ready_again = Vec::new();
        if self.pod.is_ready() {
            ready_again.push(Check::Member(member.clone(), MemberIs::Ready));
        }
        let mut requires = vec![Check::ClaimsKept(vec![ObjectRef::of(&self.claim.meta)])];
        if self.format != DataFormat::Files {
            requires.push(Check::Roles(RolesHave::NoPrimaryExcept {
                pods: vec![member.clone()],
                unless_managed: false,
            }));
        }
        before.push(Step {
            requires,
            ..hold::hold(member, ready_again)
        });

        let paused = Phase {
            on_failure: OnFailure::RollBack,
            ..Phase::default().pausing_writes()
        };
        let undo = Undo::not_needed("the StatefulSet recreates the pod");
        let timeout = Timeout::seconds(self.situation.pod_stop_seconds());
        let mut stop = paused.with([Step::idempotent(stop, undo, timeout)]);
        match self.current {
            Some(volume) => {
                let usable = Check::Volume(ObjectRef::of(&volume.meta), VolumeIs::Reachable);
                stop.undo.requires_if_finished.push(usable);
            }
            None => stop.undo.notes.push(text!(
                "{member} had no volume: its PVC stays Lost, and `status` shows how to continue"
            )),
        }
        stop.undo.notes.push(self.undo_note());

        // A failure is not undone: the data may only need a repair, or a longer crash recovery.
        let mut start = Start::until_responding(member, START_TIMEOUT);
        start.rules = start.rules.pausing_writes();
        Work {
            rules: preparation(Vec::new()),
            while_serving: vec![preparation(while_serving)],
            before_stop: vec![preparation(before)],
            stop: vec![stop],
            while_down: vec![paused.with(down)],
            start: Some(start),
            ..Work::default()
        }
    }

    fn effect(&self, stage: AdoptionStage) -> Effect {
        Effect::Adopt(Box::new(Adoption {
            member: self.request.member.clone(),
            claim: self.claim.name(),
            stage,
        }))
    }

    /// The PVC through which a pod of this namespace can mount a volume now.
    fn local_claim<'v>(&self, volume: &'v Volume) -> Option<&'v ClaimName> {
        if self.stops_user {
            return None;
        }
        let reference = volume.claim.as_ref()?;
        let mut claims = self.situation.snapshot.claims.iter();
        if !claims.any(|claim| claim.meta.uid == reference.uid && claim.meta.deleting.is_none()) {
            return None;
        }
        Some(volume.keeper.as_ref().unwrap_or(&reference.name))
    }

    fn keeper(&self, volume: &Volume) -> ClaimName {
        ClaimName(keeper_name(&self.claim.meta.name, &volume.meta.name))
    }

    fn take(&self, volume: &Volume) -> Step {
        let reference = volume.claim.clone().unwrap_or_default();
        let take = self.effect(AdoptionStage::Take {
            volume: ObjectRef::of(&volume.meta),
            namespace: reference.namespace,
            holder: reference.uid,
            stops_user: self.stops_user,
        });
        let timeout = if self.stops_user {
            START_TIMEOUT
        } else {
            BIND_TIMEOUT
        };
        Step::idempotent(take, undo_by(self.give_back(volume)), timeout)
    }

    fn give_back(&self, volume: &Volume) -> Effect {
        self.effect(AdoptionStage::Return {
            volume: ObjectRef::of(&volume.meta),
        })
    }

    /// `cleanup` deletes an empty volume without an override, and clients may have written since
    /// the inspection.
    fn require_empty(&self) -> [Step; 2] {
        let volume = self.whole_volume(self.claim.name(), false);
        let description = "check that the replaced database is still empty";
        let check = self.helper(volume, description, REQUIRE_EMPTY.with(&[]));
        let delete = self.delete_helper();
        [
            Step::idempotent(check, undo_by(delete.effect.clone()), START_TIMEOUT),
            delete,
        ]
    }

    fn swap(&self, volume: &Volume, is_empty: bool) -> Step {
        let old = self.current.map(|current| ObjectRef::of(&current.meta));
        let new = Some(ObjectRef::of(&volume.meta));
        let undo = self.effect(AdoptionStage::Swap {
            from: new.clone(),
            to: old.clone(),
            bytes: self.claim.requested_bytes,
            is_empty: false,
        });
        let swap = self.effect(AdoptionStage::Swap {
            from: old,
            to: new,
            bytes: None,
            is_empty,
        });
        Step::idempotent(swap, undo_by(undo), BIND_TIMEOUT)
    }

    fn whole_volume(&self, claim: ClaimName, is_read_only: bool) -> WholeVolume {
        let request = self.request;
        let images = images::choose(self.situation, &request.member, request.image.as_ref());
        WholeVolume {
            claim,
            is_read_only,
            as_root: request.may_chown,
            image: images.first,
            spare_images: images.spare,
        }
    }

    fn helper(&self, volume: WholeVolume, description: &str, operation: Operation) -> Effect {
        let member = &self.request.member;
        let mut node = None;
        if volume.is_read_only && volume.claim == self.claim.name() {
            node.clone_from(&self.pod.node);
        }
        let user = if volume.as_root { ", as root" } else { "" };
        Effect::RunHelperPod(Box::new(HelperPod {
            name: helper_pod_name(member),
            member: member.clone(),
            volumes: HelperVolumes::Whole(volume),
            node,
            container: self.situation.container_of(member),
            description: format!("{description} in a helper pod{user}"),
            operation,
            input: None,
            records_position: false,
            port: None,
        }))
    }

    /// The effect waits by itself. A check would have to hold for the rest of the downtime.
    fn delete_helper(&self) -> Step {
        Step {
            ensures: Vec::new(),
            ..helper::delete_step(&self.request.member)
        }
    }

    fn read(&self, claim: ClaimName, shown_as: &str, timeout: Timeout) -> [Step; 2] {
        let volume = self.whole_volume(claim, true);
        let read = self.helper(
            volume,
            &format!("read {shown_as}"),
            INSPECT.with(&[self.format.word()]),
        );
        let delete = self.delete_helper();
        [
            Step::idempotent(read, undo_by(delete.effect.clone()), timeout),
            delete,
        ]
    }

    /// The steps that move the data and change its owner, if it needs that.
    fn arrange(&self, claim: &ClaimName, files: &Files<'_>) -> Vec<Step> {
        let from = &files.data.path;
        let to = &files.place;
        let mut changes = Vec::new();
        if from != to {
            changes.push(format!("move the data to {}", place_on_volume(to)));
        }
        let mut old_owner = String::new();
        let mut new_owner = String::new();
        if let Some(user) = files.new_owner {
            changes.push(format!("give the files to user {user}"));
            old_owner = files.data.owner.to_string();
            new_owner = user.to_string();
        }
        if changes.is_empty() {
            return Vec::new();
        }

        let run = |direction: &str, description: &str| {
            let volume = self.whole_volume(claim.clone(), false);
            let operation = ARRANGE.with(&[
                direction,
                &self.request.tag,
                from,
                to,
                &old_owner,
                &new_owner,
            ]);
            self.helper(volume, description, operation)
        };
        let revert = run(
            "revert",
            &format!("restore the data at {}", place_on_volume(from)),
        );
        let delete = self.delete_helper();
        vec![
            // Its undo deletes the pod that reverts the next step.
            Step {
                undo: undo_by(delete.effect.clone()),
                ..delete.clone()
            },
            Step::idempotent(
                run("apply", &changes.join(" and ")),
                undo_by(revert),
                START_TIMEOUT,
            ),
            delete,
        ]
    }

    fn summary(&self, files: &Files<'_>, current: Option<&VolumeContent>) -> Summary {
        let replaced = match current {
            Some(content) if content.is_empty && !matches!(self.source, Source::Own) => {
                "a database without tables".to_owned()
            }
            Some(content) => match content.at(&files.place).or(content.directories.first()) {
                Some(data) if data != files.data || !matches!(self.source, Source::Own) => {
                    self.describe(data)
                }
                None if content.closed_by.is_some() => "files that cannot be read".to_owned(),
                Some(_) | None if self.format == DataFormat::Files => "no files".to_owned(),
                Some(_) | None => "no database".to_owned(),
            },
            None if self.current.is_some() => "a volume that could not be read".to_owned(),
            None => "no volume".to_owned(),
        };
        let adopted = match self.source {
            Source::Volume(volume) => Some(volume),
            Source::Own | Source::Snapshot(_) => self.current,
        };
        let source = &self.request.source;
        // A restored volume is always new, unlike its data.
        let age = if matches!(source, VolumeSource::Snapshot(_)) {
            String::new()
        } else {
            self.age_clause(adopted)
        };
        let logins = if self.situation.engine.is_generic() {
            ""
        } else {
            ", and need the passwords of the adopted data"
        };
        let mut summary = Summary::of_clients(format!(
            "fail until {} has restarted{logins}",
            self.request.member
        ));
        summary.comparison = Some(Box::new(Comparison {
            adopted: format!("{}{age}: {}", self.source_name(), self.describe(files.data)),
            replaced: format!(
                "pvc/{}{}: {replaced}",
                self.claim.meta.name,
                self.age_clause(self.current)
            ),
        }));

        let replicas = self.replicas_to_rebuild();
        if !replicas.is_empty() {
            summary.result = format!(
                "the rebuild of {} follows; synchronous commits wait for it",
                few(&replicas)
            );
        } else if self.format != DataFormat::Files && self.others().next().is_some() {
            summary.result = "the replicas resync from the adopted data".into();
        }
        summary
    }

    /// The age of a PV, which may be older than its PVC.
    fn age_clause(&self, volume: Option<&Volume>) -> String {
        let Some(created) = volume.and_then(|found| found.meta.created) else {
            return String::new();
        };
        let age = self.situation.snapshot.taken_at.duration_since(created);
        format!(" ({} old)", duration(age.as_secs().max(0)))
    }

    /// A PVC of another namespace may have the name of the member's.
    fn source_name(&self) -> String {
        let Adopt {
            source, namespace, ..
        } = self.request;
        if namespace == self.situation.namespace() || !matches!(source, VolumeSource::Claim(_)) {
            return source.to_string();
        }
        format!("{source} in {namespace}")
    }

    /// It does not name the pod: that of a Deployment has another name in each plan.
    fn user_note(&self, how_long: &str) -> Option<Text> {
        let note = text!(
            "the pod that uses {} stops {how_long}; its files outside PVCs are deleted",
            self.source_name()
        );
        self.stops_user.then(|| note.essential())
    }

    /// Where the adopted data is after an undo, and how to get it again.
    fn undo_note(&self) -> Text {
        let writes = "any writes since the adoption stay in the adopted data";
        let Source::Volume(volume) = self.source else {
            return writes.into();
        };
        let member = &self.request.member;
        let source = format!("pv/{}", volume.meta.name);
        let namespace = self.situation.namespace();
        let again = if self.request.namespace == *namespace {
            kubectl(
                "stateful adopt {} --from {} -n {}",
                &[member, &source, namespace],
            )
        } else {
            kubectl(
                "stateful adopt {} --from {} --from-namespace {} -n {}",
                &[member, &source, &self.request.namespace, namespace],
            )
        };
        text!("{writes}; {} returns to it", again)
    }

    fn notes(&self, files: &Files<'_>, content: &VolumeContent) -> Vec<Text> {
        let mut notes = Vec::new();
        if files.data.path != files.place && content.at(&files.place).is_some() {
            notes.push(text!(
                "{} is kept as {SET_ASIDE}{}/replaced",
                files.place,
                self.request.tag
            ));
        }
        if self.format == DataFormat::Files {
            notes.push("not checked: whether the server finds these files, and reads them".into());
        } else if files.data.version.is_none() || content.server_version.is_none() {
            notes.push("not checked: whether the server can read this version".into());
        }
        for volume in self.other_volumes() {
            notes.push(text!("the volume {volume} keeps its files"));
        }
        let set = self.situation.workload;
        let next = set.pod_name(set.first_ordinal.saturating_add(set.replicas));
        if !set.claim_templates.is_empty() && !self.situation.bound_volumes(&next).is_empty() {
            notes.push(
                text!("after a scale-up, {next} would start with the old data on its orphaned PVC")
                    .essential(),
            );
        }
        let Source::Volume(volume) = self.source else {
            return notes;
        };

        if self.current.is_some() {
            notes.push("the replaced volume is kept until `cleanup`".into());
        }
        if let Some(former) = &volume.claim
            && volume.phase == "Bound"
            && volume.keeper.is_none()
            && !former.name.0.starts_with(RESTORED_PREFIX)
        {
            notes.push(
                text!(
                    "pvc/{} becomes Lost, so its former user cannot start",
                    former.name
                )
                .essential(),
            );
        }
        if self.claim.class.as_deref().unwrap_or_default() != volume.class {
            notes.push(text!(
                "the PVC gets the StorageClass {}",
                Quote::new(&volume.class)
            ));
        }
        if let Some(size) = volume.capacity_bytes
            && Some(size) < self.claim.requested_bytes
        {
            notes.push(text!("the PVC gets only {}", bytes(size)).essential());
        }
        if let Some(node) = self.situation.pinned_node(volume)
            && self.pod.node.as_ref().is_some_and(|own| own.0 != node)
        {
            notes.push(text!("{} moves to node/{node}", self.request.member));
        }
        notes
    }

    fn way_back_note(&self, run: &RunId) -> Option<Text> {
        let situation = self.situation;
        if self.current.is_none() || matches!(self.source, Source::Own) {
            return None;
        }

        // A `rebuild` that the user types would be the latest run.
        let undo = if self.replicas_to_rebuild().is_empty() {
            situation.command("undo", "")
        } else {
            situation.command("undo", &format!(" --run {run}"))
        };
        Some(text!(
            "{} returns to the replaced volume, until {} deletes it",
            undo,
            situation.cleanup_command()
        ))
    }
}
