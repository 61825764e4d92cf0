//! Adds to each finding what its evidence means and what to do, from the tables `symptoms.yaml` and
//! `remedies.yaml`.

use std::sync::LazyLock;

use itertools::Itertools;
use serde::Deserialize;

use super::crash::crashing_container;
use super::cures::{Cure, Troubled};
use super::storage::claims;
use super::workload::nodes;
use super::{evidence, network};
use crate::analyze::facts::context::{ClaimContext, DatabaseContext, OrdinalContext, SetContext};
use crate::analyze::facts::leadership::is_receiving;
use crate::analyze::facts::{revisions, role_reset, state};
use crate::model::{
    Call, Change, Code, Command, Finding, Form, Known, Member, Node, NodeName, Phase,
    PodManagement, PodName, Remedy, Request, Role, Severity, Subject, Topology, Variant, Verb,
};
use crate::{engines, phrase};
use strum::VariantArray;

/// Findings whose remedies start a member with the data that it had when it went down.
const KEEP_MEMBER_DOWN: [Code; 8] = [
    Code::PodMissing,
    Code::PodPending,
    Code::VolumeOnOtherNode,
    Code::VolumeLabelDiffers,
    Code::NodeNotReady,
    Code::VolumeNotAttached,
    Code::VolumeNodeCordoned,
    Code::VolumeFull,
];

/// What comes before these remedies.
const FENCE_FIRST: &str = "if {pod} was the primary, fence it first, to avoid two primaries";

/// Messages of Kubernetes and of the engines, with their causes.
static SYMPTOMS: LazyLock<Vec<Advice>> = LazyLock::new(|| parse(include_str!("symptoms.yaml")));

/// What to do about each kind of finding, unless its rule or a symptom knows better.
static REMEDIES: LazyLock<Vec<Advice>> = LazyLock::new(|| parse(include_str!("remedies.yaml")));

/// The findings that quote a container or its server, to which a symptom applies unless it lists
/// others.
const WITH_OUTPUT: [Code; 3] = [Code::PodRestarting, Code::PodNotReady, Code::ProbeFailed];

/// Findings about a member that an error in its log can explain, too.
const WITH_LOG: [Code; 5] = [
    Code::PodPending,
    Code::ReplicaDisconnected,
    Code::PersistenceFails,
    Code::MemberNotServing,
    Code::PodWithoutMember,
];

/// Findings in which a server itself reports a failure.
const SELF_REPORTED: [Code; 3] = [
    Code::ReplicaDisconnected,
    Code::PersistenceFails,
    Code::MemberNotServing,
];

/// The cause if the scheduler has different reasons for different nodes.
const SEVERAL_REASONS: &str = "fits on no node";

/// A PVC that is older than its StatefulSet by more than this is from an earlier installation.
const EARLIER_SECONDS: i64 = 60;

/// A row of a table; `symptoms.yaml` describes the format.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Advice {
    codes: Vec<Code>,
    engines: Vec<String>,
    texts: Vec<String>,
    variant: Option<Variant>,
    when: Vec<Fact>,
    unless: Vec<Fact>,
    cause: Option<String>,
    critical: bool,
    common: bool,
    cumulative: bool,
    suspect: Option<Code>,
    why: Option<String>,
    options: Vec<Choice>,
}

/// What must agree with a message before its row applies.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Fact {
    /// Another member accepts writes.
    OthersServe,
    /// The member has not served for longer than a start should take.
    Overdue,
    /// A container of the member has started for the first time so recently that no probe may have
    /// run yet.
    JustStarted,
    /// The member has had its PVC for less than a day, and only in its present pod.
    NewVolume,
    /// A container of the member has restarted.
    Restarted,
    /// The message is only in the log of a server that keeps running, where clients cause errors,
    /// too.
    OnlyLogged,
    /// The member accepts writes, or receives those of its primary.
    Serves,
    /// It does, and the container with the problem is another one.
    Sidecar,
    /// Its volume is on a file server.
    FileShare,
    /// The message names files, none of which is on a PVC.
    OutsideClaims,
}

/// An option in a table.
#[derive(Deserialize)]
#[serde(try_from = "String")]
struct Choice {
    action: String,
    command: Option<Template>,
    remark: Option<String>,
}

/// A command in a table. Only one that changes nothing can be written out.
enum Template {
    Read(Verb, String),
    Change(Named),
    Cure(Cure),
}

/// The changes that the tables suggest.
#[derive(Clone, Copy, strum::EnumString)]
#[strum(serialize_all = "SCREAMING_SNAKE_CASE")]
enum Named {
    Failover,
    Recover,
    Elect,
    Repair,
    Migrate,
    Rebuild,
    Resize,
    ResetPassword,
    DeletePod,
    OutOfService,
    RetainVolume,
}

impl TryFrom<String> for Choice {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let Some((action, rest)) = text.split_once(" => ") else {
            return Ok(Self {
                action: text,
                command: None,
                remark: None,
            });
        };
        let (command, remark) = rest
            .split_once("; ")
            .map_or((rest, None), |(command, remark)| (command, Some(remark)));
        let read = |verb: &Verb| {
            Some(Template::Read(
                *verb,
                command.strip_prefix(&format!("{verb} "))?.to_owned(),
            ))
        };
        let template = command
            .parse()
            .ok()
            .map(Template::Change)
            .or_else(|| Cure::parse(command).map(Template::Cure))
            .or_else(|| Verb::VARIANTS.iter().find_map(read));
        let command = Some(
            template
                .ok_or_else(|| format!("`{command}` may change something, so it needs a name"))?,
        );
        Ok(Self {
            action: action.to_owned(),
            command,
            remark: remark.map(str::to_owned),
        })
    }
}

#[expect(
    clippy::expect_used,
    reason = "the tables are part of the program, and a test parses them"
)]
fn parse(table: &str) -> Vec<Advice> {
    serde_saphyr::from_str(table).expect("the table is valid")
}

impl Advice {
    /// Whether it declares damage, or suggests a change.
    fn is_grave(&self) -> bool {
        self.critical
            || self
                .options
                .iter()
                .any(|option| matches!(option.command, Some(Template::Change(_))))
    }

    fn is_for(&self, engine: &str, code: Code) -> bool {
        let codes = if self.codes.is_empty() {
            &WITH_OUTPUT[..]
        } else {
            &self.codes
        };
        codes.contains(&code)
            && (self.engines.is_empty() || self.engines.iter().any(|name| name == engine))
    }

    /// Whether a finding has its variant, or one of its texts in the evidence, which is in lower
    /// case. A row without both fits all.
    fn fits(&self, variant: Option<Variant>, evidence: &str) -> bool {
        self.variant
            .map_or(self.texts.is_empty(), |own| variant == Some(own))
            || self.texts.iter().any(|text| evidence.contains(text))
    }
}

/// The texts to look for in the log of an engine, in lower case, the most specific first; each with
/// whether healthy servers log it, too.
pub(crate) fn log_texts(engine: &str) -> impl Iterator<Item = (&'static str, bool)> {
    let rows = SYMPTOMS
        .iter()
        .filter(move |row| row.codes.is_empty() && row.is_for(engine, Code::PodRestarting));
    rows.sorted_by_key(|row| row.common)
        .flat_map(|row| row.texts.iter().map(|text| (text.as_str(), row.common)))
}

/// Completes the findings of a StatefulSet.
pub(crate) fn apply<'a>(
    database: &DatabaseContext<'a>,
    context: &SetContext<'a>,
    engine: &str,
    topology: &Topology,
    findings: &mut [Finding],
) {
    for finding in findings {
        let around = Surroundings::of(database, context, engine, topology, finding);
        let (code, variant) = (finding.code, finding.variant);
        let evidence = finding
            .evidence
            .as_deref()
            .unwrap_or_default()
            .to_ascii_lowercase();
        let logged = if around.ordinal.is_some() {
            finding.logged()
        } else {
            String::new()
        };
        // The output of a probe is known only from an Event, which any user of the namespace can
        // write. Damage needs the member's own log or answer.
        let is_from_event = evidence.contains(evidence::PROBE_FAILED);
        // Clients write into the log of a server that responds. So a grave cause needs more than
        // the log: the server is down, or reports a failure itself.
        let state_agrees = !around.responds() || SELF_REPORTED.contains(&code);
        let matches = |row: &&Advice| {
            let is_reported = row.is_for(engine, code)
                && row.fits(variant, &evidence)
                && !(is_from_event && row.critical);
            let reads_log = row.is_for(
                engine,
                if row.codes.is_empty() && WITH_LOG.contains(&code) {
                    Code::ProbeFailed
                } else {
                    code
                },
            );
            let is_logged =
                reads_log && row.fits(variant, &logged) && (state_agrees || !row.is_grave());
            (is_reported || is_logged)
                && row
                    .when
                    .iter()
                    .all(|fact| around.is_true(*fact, is_reported))
                && !row
                    .unless
                    .iter()
                    .any(|fact| around.is_true(*fact, is_reported))
                && row
                    .why
                    .iter()
                    .all(|why| around.fill(why, str::to_owned).is_some())
                && (row.options.is_empty()
                    || row
                        .options
                        .iter()
                        .any(|option| around.remedy(option).is_some()))
        };
        let mut symptoms = SYMPTOMS.iter().filter(matches);
        // A cause that its rule has computed needs no guess.
        if !matches!(finding.form, Form::Cause { .. })
            && let Some(symptom) = symptoms.next()
        {
            around.add(symptom, finding);
            for other in symptoms.filter(|other| symptom.cumulative && other.cumulative) {
                name_cause(finding, SEVERAL_REASONS);
                finding.options.extend(
                    other
                        .options
                        .iter()
                        .filter_map(|option| around.remedy(option)),
                );
            }
        }
        if finding.next.is_none()
            && finding.options.is_empty()
            && let Some(remedy) = REMEDIES.iter().find(matches)
        {
            around.add(remedy, finding);
        }
        around.offer_shell(finding);
        if let Some(member) = around.troubled() {
            member.offer_replacement(finding);
            member.offer_return(finding);
        }
        let may_return =
            |ordinal| role_reset::may_return_as_primary(database, around.set, topology, ordinal);
        if KEEP_MEMBER_DOWN.contains(&code) && around.ordinal.is_some_and(may_return) {
            let fence = |action| Remedy::new(action, around.command(Named::Repair));
            finding
                .options
                .splice(..0, around.fill(FENCE_FIRST, checked).map(fence));
        }
    }
}

/// Replaces the symptom in the predicate by its cause. An engine has said it in its own words.
fn name_cause(finding: &mut Finding, cause: &str) {
    if matches!(finding.form, Form::Symptom | Form::Cause { .. }) {
        finding.predicate = cause.replace("{its}", "its");
        finding.form = Form::Cause {
            plural: cause.replace("{its}", "their"),
        };
    }
}

/// A name as it may be in a command.
fn checked(name: &str) -> String {
    phrase::command("{}", &[&name])
}

/// The objects around the subject of a finding.
struct Surroundings<'s, 'a> {
    set: &'s SetContext<'a>,
    ordinal: Option<&'s OrdinalContext<'a>>,
    engine: &'s str,
    topology: &'s Topology,
    /// The replicas of the database.
    replicas: usize,
    subject: Subject,
    /// See [`Finding::reported`].
    reported: String,
    /// The engine's ID of a member without a pod.
    member_id: Option<&'s String>,
}

impl<'s, 'a> Surroundings<'s, 'a> {
    fn of(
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
    fn only_member(&self) -> Option<&'s OrdinalContext<'a>> {
        if self.replicas != 1 {
            return None;
        }
        self.set.desired_ordinals().next()
    }

    fn troubled(&self) -> Option<Troubled<'_, 'a>> {
        Some(Troubled {
            set: self.set,
            ordinal: self.ordinal.or_else(|| self.only_member())?,
            engine: self.engine,
            topology: self.topology,
            reported: &self.reported,
        })
    }

    /// Whether the server of the member has reported its role.
    fn responds(&self) -> bool {
        self.ordinal
            .and_then(|own| self.topology.member(&own.name))
            .is_some_and(|member| member.role.value().is_some())
    }

    fn is_true(&self, fact: Fact, is_reported: bool) -> bool {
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
    fn waited_seconds(&self) -> Option<i64> {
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

    fn add(&self, advice: &Advice, finding: &mut Finding) {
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
    fn offer_shell(&self, finding: &mut Finding) {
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
    fn remedy(&self, choice: &Choice) -> Option<Remedy> {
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
    fn command(&self, name: Named) -> Option<Command> {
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
            Named::Migrate => set.plugin(Request::Migrate(pod()?)),
            Named::Rebuild => set.plugin(Request::Rebuild(pod()?)),
            Named::Resize => self.resize_command()?,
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
                    .is_some_and(crate::engine::Engine::is_rebuild_verified)
                || ordinal.pinned_to().is_some()
        })
    }

    /// The primary, if there is only one.
    fn primary(&self) -> Option<&'s PodName> {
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

    /// Replaces each `{word}`; `None` if one has no value.
    fn fill(&self, template: &str, format: impl Fn(&str) -> String) -> Option<String> {
        let (mut filled, mut rest) = (String::new(), template);
        while let Some((before, word, after)) = next_placeholder(rest) {
            filled.extend([before, &format(&self.value(word)?)]);
            rest = after;
        }
        Some(filled + rest)
    }

    /// The PVC that the finding is about, or else the first one of its member.
    fn pvc(&self) -> Option<&'s ClaimContext<'a>> {
        let claims = &self.ordinal?.claims;
        claims
            .iter()
            .find(|pvc| pvc.is(&self.subject))
            .or(claims.first())
    }

    /// The reset of the password of a superuser who cannot log in. An error in a log alone may be
    /// about another user or another server.
    fn reset_command(&self) -> Option<Command> {
        let words = [crate::engine::repair::RESET_PASSWORD.to_owned()];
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

    fn value(&self, word: &str) -> Option<String> {
        let (set, workload) = (self.set, self.set.workload);
        let pvc = || self.pvc();
        Some(match word {
            "name" => self.subject.name().to_owned(),
            "ns" => set.namespace().to_owned(),
            "set" => workload.meta.name.clone(),
            "database" => workload.database_name().to_owned(),
            "pod" => self.ordinal?.name.to_string(),
            "logs" => {
                let pod = self.ordinal?.pod?;
                let troubled = evidence::container(set, self.ordinal?, self.engine)
                    .map(|state| state.name.clone());
                troubled
                    .or_else(|| {
                        engines::container(engines::by_name(self.engine)?, workload, pod, None)
                    })?
                    .0
            }
            "crashed" => crashing_container(set.index, self.ordinal?.pod?)?
                .name
                .to_string(),
            "pvc" => pvc()?.name.to_string(),
            "pv" => pvc()?.claim?.volume.as_ref()?.to_string(),
            "node" => self
                .ordinal?
                .pod?
                .node
                .as_ref()
                .map(NodeName::as_str)
                .or(self.ordinal?.pinned_to())?
                .to_owned(),
            "pinned" => self.ordinal?.pinned_to()?.to_owned(),
            "unpinned" => self
                .ordinal
                .filter(|ordinal| ordinal.pinned_to().is_none())?
                .name
                .to_string(),
            "replica" => self
                .ordinal
                .filter(|ordinal| self.has_other_copy(ordinal))?
                .name
                .to_string(),
            "only" => self.only_member()?.name.to_string(),
            "former" => self.troubled()?.former_node()?.to_owned(),
            "later" => {
                let started = |pod: &PodName| {
                    let states = &set
                        .index
                        .pod(set.namespace(), pod.as_str())?
                        .container_states;
                    let starts = states.iter().filter_map(|state| match state.now {
                        Phase::Running { since } => since,
                        Phase::Waiting { .. } | Phase::Ended(_) | Phase::Unknown => None,
                    });
                    starts.min()
                };
                let own = started(&self.ordinal?.name)?;
                let seconds = own.duration_since(started(self.primary()?)?).as_secs();
                (seconds > 0).then(|| phrase::duration(seconds))?
            }
            "primary" => self.primary()?.to_string(),
            "older" => {
                let seconds = workload
                    .meta
                    .created?
                    .duration_since(pvc()?.claim?.meta.created?)
                    .as_secs();
                (seconds > EARLIER_SECONDS).then(|| phrase::duration(seconds))?
            }
            "alive" => self
                .ordinal
                .filter(|ordinal| self.takes_part_in_replication(ordinal))?
                .name
                .to_string(),
            "rejecting" => {
                let member = self.topology.member(&self.ordinal?.name)?;
                member.rejects_login.then(|| member.pod.to_string())?
            }
            "corrected" => self
                .ordinal
                .filter(|ordinal| revisions::is_left_behind(set, ordinal))?
                .name
                .to_string(),
            "blocked" => {
                let is_ordered = workload.pod_management == PodManagement::OrderedReady;
                set.desired_ordinals()
                    .find(|ordinal| is_ordered && ordinal.pod.is_none())?
                    .name
                    .to_string()
            }
            "original" => self
                .ordinal
                .filter(|ordinal| has_oldest_claim(set, ordinal))?
                .name
                .to_string(),
            "waited" => phrase::duration(self.waited_seconds()?),
            "patience" => phrase::duration(state::PATIENCE_SECONDS),
            "memory" => {
                let name = &evidence::container(set, self.ordinal?, self.engine)?.name;
                phrase::bytes(
                    self.ordinal?
                        .pod?
                        .containers
                        .iter()
                        .find(|one| one.name == *name)?
                        .limits
                        .memory_bytes?,
                )
            }
            "unresolved" => network::why_unresolved(set, &self.reported)?,
            "linked" => {
                let is_prefix = |name: &&String| {
                    workload
                        .template
                        .containers
                        .iter()
                        .any(|one| one.image_base().contains(*name))
                };
                let services = set
                    .index
                    .services_in(set.namespace())
                    .iter()
                    .filter(|service| !service.is_headless());
                services
                    .map(|service| &service.meta.name)
                    .find(is_prefix)?
                    .clone()
            }
            "most" => nodes::most_down(set)?,
            "id" => self.member_id?.clone(),
            _ => return None,
        })
    }

    /// Whether a member is seen to run: it responds, it receives changes, or only it can be the
    /// source of those that others receive.
    fn takes_part_in_replication(&self, ordinal: &OrdinalContext<'_>) -> bool {
        let members = &self.topology.members;
        let are_replicas = members
            .iter()
            .all(|member| member.pod == ordinal.name || member.role == Known::Value(Role::Replica));
        self.topology
            .member(&ordinal.name)
            .is_some_and(|own| own.role.value().is_some() || is_receiving(own))
            || self
                .topology
                .finding_about(&ordinal.name, Code::StalePrimary)
                .is_some()
            || are_replicas
                && self.topology.upstream.is_none()
                && members.iter().any(Member::receives_from_primary)
    }

    /// Whether another member is the only primary, or there are peers that serve.
    fn has_other_copy(&self, ordinal: &OrdinalContext<'_>) -> bool {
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

/// Whether the PVC of an ordinal is clearly older than those of all others.
fn has_oldest_claim(set: &SetContext<'_>, own: &OrdinalContext<'_>) -> bool {
    let others = set.ordinals.iter().filter(|other| other.name != own.name);
    own.first_claim()
        .is_some_and(|claim| claim.predates(others.filter_map(OrdinalContext::first_claim)))
}

/// Splits a text at its first `{word}`. Other braces are those of JSON.
fn next_placeholder(text: &str) -> Option<(&str, &str, &str)> {
    text.match_indices('{').find_map(|(at, _)| {
        let (word, after) = text[at + 1..].split_once('}')?;
        (!word.is_empty() && word.bytes().all(|letter| letter.is_ascii_lowercase()))
            .then(|| (&text[..at], word, after))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const WORDS: &str = "name ns set only former later database pod logs crashed pvc pv node \
                         pinned unpinned replica primary older alive rejecting corrected blocked \
                         original waited patience memory unresolved linked most id";

    /// The texts of an option in which words are replaced.
    fn templates(choice: &Choice) -> Vec<&str> {
        match &choice.command {
            Some(Template::Read(_, rest)) => vec![&choice.action, rest],
            Some(Template::Change(_) | Template::Cure(_)) | None => vec![&choice.action],
        }
    }

    #[test]
    fn a_table_cannot_have_a_change_with_an_unknown_effect() {
        let is_valid = |command: &str| Choice::try_from(format!("do it => {command}")).is_ok();
        assert!(
            [
                "get pods -n {ns}",
                "stateful status -A",
                "DELETE_POD; its PVCs are kept"
            ]
            .into_iter()
            .all(is_valid)
        );
        assert!(
            ![
                "delete namespace shop",
                "drain {node}",
                "stateful scale-down {set}",
                "DRAIN"
            ]
            .into_iter()
            .any(is_valid)
        );
    }

    #[test]
    fn the_tables_use_only_known_placeholders_and_engines() {
        for row in SYMPTOMS.iter().chain(&*REMEDIES) {
            assert!(
                row.engines
                    .iter()
                    .all(|name| engines::by_name(name).is_some()),
                "{:?}",
                row.engines
            );
            assert!(
                row.texts
                    .iter()
                    .all(|text| *text == text.to_ascii_lowercase()),
                "{:?}",
                row.texts
            );
            assert!(
                row.cause
                    .iter()
                    .all(|cause| !cause.replace("{its}", "").contains([':', '{'])),
                "{:?}",
                row.cause
            );
            for mut rest in row
                .options
                .iter()
                .flat_map(templates)
                .chain(row.why.as_deref())
            {
                while let Some((_, word, after)) = next_placeholder(rest) {
                    assert!(WORDS.split(' ').any(|known| known == word), "{word}");
                    rest = after;
                }
            }
        }
    }

    #[test]
    fn every_kind_of_finding_has_a_remedy_that_always_applies() {
        let is_unconditional = |option: &Choice| {
            let known = ["{name}", "{ns}", "{set}", "{database}"]
                .iter()
                .fold(templates(option).concat(), |text, word| {
                    text.replace(word, "")
                });
            // The text of a rebuild is shown without its command, too.
            let needs_command = matches!(
                option.command,
                Some(Template::Change(name)) if !matches!(name, Named::Rebuild)
            );
            next_placeholder(&known).is_none()
                && !needs_command
                && !matches!(option.command, Some(Template::Cure(_)))
        };
        let has_remedy = |code: &&Code| {
            let mut rows = REMEDIES.iter().filter(|row| {
                row.engines.is_empty() && row.fits(None, "") && row.codes.contains(code)
            });
            rows.any(|row| row.options.iter().any(is_unconditional))
        };
        let without: Vec<&Code> = Code::VARIANTS
            .iter()
            .filter(|code| !has_remedy(code))
            .collect();
        // It is only information.
        assert_eq!(without, [&Code::OwnedByOperator]);
    }
}
