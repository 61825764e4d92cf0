//! What is true around the subject of a finding, and which commands are possible there.

use itertools::Itertools;

use super::placeholders::{EARLIER_SECONDS, checked};
use super::table::{Advice, Choice, Fact, Named, Template};
use crate::analyze::facts::context::{ClaimContext, DatabaseContext, OrdinalContext, SetContext};
use crate::analyze::facts::leadership::is_receiving;
use crate::analyze::facts::state;
use crate::analyze::findings::crash::crashing_container;
use crate::analyze::findings::cures::{Cure, Troubled};
use crate::analyze::findings::evidence;
use crate::analyze::findings::storage::claims;
use crate::engines;
use crate::model::{
    Call, Change, Code, Command, Finding, Form, Node, Phase, PodName, Remedy, Request, Role,
    Severity, Subject, Topology,
};

/// Replaces the symptom in the predicate by its cause. An engine has said it in its own words.
pub(super) fn name_cause(finding: &mut Finding, cause: &str) {
    if matches!(finding.form, Form::Symptom | Form::Cause { .. }) {
        finding.predicate = cause.replace("{its}", "its");
        finding.form = Form::Cause {
            plural: cause.replace("{its}", "their"),
        };
    }
}

/// The objects around the subject of a finding.
pub(super) struct Surroundings<'s, 'a> {
    pub(super) set: &'s SetContext<'a>,
    pub(super) ordinal: Option<&'s OrdinalContext<'a>>,
    pub(super) engine: &'s str,
    pub(super) topology: &'s Topology,
    /// The replicas of the database.
    pub(super) replicas: usize,
    pub(super) subject: Subject,
    /// See [`Finding::reported`].
    pub(super) reported: String,
    /// The engine's ID of a member without a pod.
    pub(super) member_id: Option<&'s String>,
}

impl<'s, 'a> Surroundings<'s, 'a> {
    pub(super) fn of(
        database: &'s DatabaseContext<'a>,
        context: &'s SetContext<'a>,
        engine: &'s str,
        topology: &'s Topology,
        finding: &Finding,
    ) -> Self {
        let subject = finding.subject.clone();
        let on_node = || {
            let Subject::Node(name) = &subject else {
                return None;
            };
            context.ordinals.iter().find(|ordinal| {
                context
                    .node_of(ordinal)
                    .is_some_and(|node| node.meta.name == name.0)
            })
        };
        let (set, ordinal) = database
            .ordinal_about(&subject)
            .map_or_else(|| (context, on_node()), |(set, one)| (set, Some(one)));
        let member_id = finding
            .member
            .as_ref()
            .and_then(|member| topology.member_ids.get(member));
        Self {
            set,
            ordinal,
            engine,
            topology,
            replicas: database.replicas(),
            subject,
            reported: finding.reported(),
            member_id,
        }
    }

    /// The member of a database that has no other one.
    pub(super) fn only_member(&self) -> Option<&'s OrdinalContext<'a>> {
        if self.replicas != 1 {
            return None;
        }
        self.set.desired_ordinals().next()
    }

    pub(super) fn troubled(&self) -> Option<Troubled<'_, 'a>> {
        Some(Troubled {
            set: self.set,
            ordinal: self.ordinal.or_else(|| self.only_member())?,
            engine: self.engine,
            topology: self.topology,
            reported: &self.reported,
        })
    }

    /// Whether the server of the member has reported its role.
    pub(super) fn responds(&self) -> bool {
        self.ordinal
            .and_then(|own| self.topology.member(&own.name))
            .is_some_and(|member| member.role.value().is_some())
    }

    pub(super) fn is_true(&self, fact: Fact, is_reported: bool) -> bool {
        let Some(own) = self.ordinal else {
            return false;
        };
        match fact {
            Fact::OthersServe => self.topology.serving().any(|member| member.pod != own.name),
            Fact::Overdue => self.waited_seconds() > Some(state::PATIENCE_SECONDS),
            Fact::JustStarted => {
                own.pod
                    .iter()
                    .flat_map(|pod| &pod.container_states)
                    .any(|container| {
                        let Phase::Running { since } = container.now else {
                            return false;
                        };
                        let age = self.set.index.seconds_since(since);
                        container.restarts == 0
                            && age.is_some_and(|age| age < state::STARTUP_GRACE_SECONDS)
                    })
            }
            Fact::NewVolume => {
                let created = own
                    .pod
                    .and_then(|pod| pod.meta.created)
                    .zip(own.first_claim().and_then(|one| one.meta.created));
                created.is_some_and(|(pod, claim)| {
                    pod.duration_since(claim).as_secs() <= EARLIER_SECONDS
                        && self.set.index.now().duration_since(claim).as_hours() < 24
                })
            }
            Fact::Restarted => own.pod.is_some_and(|pod| pod.restarts() > 0),
            Fact::OnlyLogged => !is_reported,
            Fact::Serves => {
                self.topology.serving().any(|one| one.pod == own.name)
                    || self.topology.member(&own.name).is_some_and(is_receiving)
            }
            Fact::Sidecar => {
                let server = || {
                    engines::container(
                        engines::by_name(self.engine)?,
                        self.set.workload,
                        own.pod?,
                        None,
                    )
                };
                let troubled =
                    evidence::container(self.set, own, self.engine).map(|one| one.name.clone());
                self.is_true(Fact::Serves, is_reported) && troubled != server()
            }
            Fact::OutsideClaims => {
                let Some(pod) = own.pod else { return false };
                let mounts = pod
                    .containers
                    .iter()
                    .flat_map(|container| &container.mounts);
                let mut on_claims =
                    mounts.filter(|(volume, _)| pod.claims.iter().any(|(name, _)| name == volume));
                let paths = self
                    .reported
                    .split([' ', '"', '\''])
                    .filter(|word| word.starts_with('/'))
                    .collect_vec();
                let is_named = |directory: &str| {
                    paths
                        .iter()
                        .any(|path| path.starts_with(&directory.to_ascii_lowercase()))
                };
                !paths.is_empty() && !on_claims.any(|(_, directory)| is_named(directory))
            }
            Fact::FileShare => {
                let mut sources = own
                    .claims
                    .iter()
                    .filter_map(|pvc| Some(pvc.volume?.source.to_ascii_lowercase()));
                sources.any(|source| {
                    ["nfs", "efs.", "smb", "file"]
                        .iter()
                        .any(|word| source.contains(word))
                })
            }
        }
    }

    /// Whether more than a matching text points to the files on the member's volume: its server is
    /// down, and its message is not about a file elsewhere.
    fn fails_on_own_files(&self) -> bool {
        let Some(own) = self.ordinal else {
            return true;
        };
        let crashes = own
            .pod
            .is_some_and(|pod| crashing_container(self.set.index, pod).is_some());
        (crashes || !own.is_ready()) && !self.is_true(Fact::OutsideClaims, true)
    }

    /// The longest time for which the member can have been in its state: since its container has
    /// started, or it was last ready.
    pub(super) fn waited_seconds(&self) -> Option<i64> {
        let pod = self.ordinal?.pod?;
        let Phase::Running { since } =
            evidence::container(self.set, self.ordinal?, self.engine)?.now
        else {
            return None;
        };
        let unready = pod
            .condition("Ready")
            .filter(|_| !pod.is_ready())
            .and_then(|ready| ready.since);
        self.set
            .index
            .seconds_since(since.max(unready).or(pod.meta.created))
    }

    pub(super) fn add(&self, advice: &Advice, finding: &mut Finding) {
        if let Some(cause) = &advice.cause {
            name_cause(finding, cause);
        }
        finding.suspect = advice.suspect.or(finding.suspect);
        if advice.critical {
            finding.severity = Severity::Critical;
        }
        if let Some(why) = advice
            .why
            .as_ref()
            .and_then(|why| self.fill(why, str::to_owned))
        {
            finding.why = why.into();
        }
        let options: Vec<Remedy> = advice
            .options
            .iter()
            .filter_map(|option| self.remedy(option))
            .collect();
        if !options.is_empty() {
            (finding.options, finding.next) = (options, None);
        }
    }

    /// The cause of a crash that no table knows may be in the files of the member.
    pub(super) fn offer_shell(&self, finding: &mut Finding) {
        let is_unexplained = finding.code == Code::PodRestarting
            && matches!(finding.form, Form::Symptom)
            && finding.options.is_empty();
        let has_pvc = self.ordinal.is_some_and(|own| !own.claims.is_empty());
        if !is_unexplained || !has_pvc {
            return;
        }

        let shell = self
            .troubled()
            .and_then(|member| member.command(&Cure::Shell));
        if shell.is_some() {
            finding.options = vec![
                Remedy::new("find the reason in the log", finding.next.take()),
                Remedy::new("if its files are the reason, repair them in a shell", shell),
            ];
        }
    }

    /// Builds an option; `None` if it does not apply to these objects.
    pub(super) fn remedy(&self, choice: &Choice) -> Option<Remedy> {
        let command = match &choice.command {
            None => None,
            Some(Template::Read(verb, rest)) => {
                Some(Call::Read(*verb, self.fill(rest, checked)?).into())
            }
            Some(Template::Cure(cure)) if cure.changes_files() && !self.fails_on_own_files() => {
                return None;
            }
            Some(Template::Cure(cure)) => Some(self.troubled()?.command(cure)?),
            Some(Template::Change(Named::Rebuild)) if !self.may_rebuild() => None,
            Some(Template::Change(name)) => Some(self.command(*name)?),
        };
        let remedy = Remedy::new(self.fill(&choice.action, checked)?, command);
        Some(
            choice
                .remark
                .as_deref()
                .into_iter()
                .fold(remedy, Remedy::remark),
        )
    }

    /// `None` if it does not apply to these objects.
    pub(super) fn command(&self, name: Named) -> Option<Command> {
        let (set, database) = (self.set, self.set.workload.database_name().into());
        let pod = || self.ordinal.map(|ordinal| ordinal.name.clone());
        Some(match name {
            Named::Failover => set.plugin(
                self.needs_failover()
                    .then_some(Request::Failover(database))?,
            ),
            Named::Recover => set.plugin(
                self.topology
                    .has_lost_majority
                    .then_some(Request::Failover(database))?,
            ),
            Named::Elect => set.plugin(
                (self.are_roles_known() && !self.topology.has_lost_majority)
                    .then_some(Request::Promote { database, to: None })?,
            ),
            Named::Repair => set.plugin(Request::Promote {
                database,
                to: Some(self.primary()?.clone()),
            }),
            Named::Migrate => {
                let ordinal = self.ordinal.filter(|one| !one.claims.is_empty())?;
                set.plugin(Request::Migrate(ordinal.name.clone()))
            }
            Named::Rebuild => set.plugin(Request::Rebuild(pod()?)),
            Named::Resize => self.resize_command()?,
            Named::Restart => set.plugin(Request::Restart {
                set: set.workload.name(),
                pod: Some(pod()?),
            }),
            Named::ResetPassword => self.reset_command()?,
            Named::DeletePod => set.change(Change::DeletePod(pod()?)),
            Named::OutOfService => {
                let node = self.subject.name();
                // Its pods need a moment to go.
                if set.index.node(node).is_some_and(Node::is_out_of_service) {
                    return None;
                }
                set.change(Change::MarkOutOfService(node.into()))
            }
            Named::RetainVolume => {
                // A PVC that is not bound can name the PV of another namespace.
                let claim = self.pvc()?.claim.filter(|claim| claim.phase == "Bound")?;
                set.change(Change::RetainVolume(claim.volume.clone()?))
            }
        })
    }

    /// With a local volume, even a refusal of `rebuild` is useful: it names the engine's own way.
    fn may_rebuild(&self) -> bool {
        self.ordinal.is_some_and(|ordinal| {
            self.has_other_copy(ordinal)
                && engines::by_name(self.engine)
                    .is_some_and(crate::engine_api::Engine::is_rebuild_verified)
                || ordinal.pinned_to().is_some()
        })
    }

    /// The primary, if there is only one.
    pub(super) fn primary(&self) -> Option<&'s PodName> {
        self.topology
            .primaries()
            .exactly_one()
            .ok()
            .map(|member| &member.pod)
    }

    /// Whether a replica could replace a failed primary.
    fn needs_failover(&self) -> bool {
        engines::by_name(self.engine).is_some_and(|engine| engine.promoter.is_some())
            && !self.topology.has_lost_majority
            && !self.are_roles_known()
            && self.topology.suggests_failover()
    }

    /// Whether every ordinal has a member that reports its role.
    fn are_roles_known(&self) -> bool {
        self.topology
            .members
            .iter()
            .filter(|member| member.role.value().is_some())
            .count()
            >= self.replicas
    }

    /// The PVC that the finding is about, or else the first one of its member.
    pub(super) fn pvc(&self) -> Option<&'s ClaimContext<'a>> {
        let claims = &self.ordinal?.claims;
        claims
            .iter()
            .find(|pvc| pvc.is(&self.subject))
            .or(claims.first())
    }

    /// The reset of the password of a superuser who cannot log in. An error in a log alone may be
    /// about another user or another server.
    fn reset_command(&self) -> Option<Command> {
        let words = [crate::engine_api::repair::RESET_PASSWORD.to_owned()];
        let reset = engines::by_name(self.engine)?
            .stopped_repair(&words)?
            .ok()?;
        let member = self.topology.member(&self.ordinal?.name)?;
        let is_locked_out = member.rejects_login || self.reported.contains(evidence::PROBE_FAILED);
        if self.responds() || !is_locked_out {
            return None;
        }
        Some(self.set.plugin(Request::Debug {
            pod: member.pod.clone(),
            image: None,
            copy: false,
            command: reset.words(),
        }))
    }

    /// The command that makes the volume larger by half.
    fn resize_command(&self) -> Option<Command> {
        // Another disk is the full one if this volume is half empty, and does not grow.
        let pvc = self.pvc().filter(|pvc| !pvc.is_node_disk()).filter(|pvc| {
            pvc.usage.is_none_or(|usage| {
                usage.used_bytes >= usage.capacity_bytes / 2 || usage.seconds_until_full.is_some()
            })
        })?;
        let capacity = pvc
            .claim
            .filter(|claim| claim.requested_bytes <= claim.capacity_bytes)?
            .capacity_bytes?;
        // The kubelet measures once a minute, so it may still report the size before an expansion.
        if pvc
            .usage
            .is_some_and(|usage| usage.capacity_bytes < capacity / 10 * 7)
        {
            return None;
        }
        let others = self
            .set
            .desired_ordinals()
            .flat_map(|ordinal| &ordinal.claims)
            .filter(|other| other.template == pvc.template);
        let bytes = others
            .filter_map(|other| other.claim?.capacity_bytes)
            .fold(capacity.saturating_mul(3).div_ceil(2 << 30) << 30, u64::max);
        Some(claims::resize_command(self.set, pvc.template?, bytes))
    }

    /// Whether another member is the only primary, or there are peers that serve.
    pub(super) fn has_other_copy(&self, ordinal: &OrdinalContext<'_>) -> bool {
        let others = self
            .topology
            .members
            .iter()
            .filter(|member| member.pod != ordinal.name);
        self.topology.primaries().count() <= 1
            && others
                .filter_map(|member| member.role.value())
                .any(|role| matches!(role, Role::Primary | Role::Peer))
    }
}
