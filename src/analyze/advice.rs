//! Adds to each finding what its evidence means and what to do, from the tables `symptoms.yaml` and `remedies.yaml`.

use std::sync::LazyLock;

use serde::Deserialize;

use super::context::{ClaimContext, DatabaseContext, OrdinalContext, SetContext};
use super::findings::{Findings, Kind, RawFinding};
use super::{nodes, owners, role_reset, rollout, state};
use crate::engines;
use crate::model::{Code, Finding, Known, PodManagement, Remedy, Role, Severity, Topology};
use crate::phrase;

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
const DEMOTE_FIRST: &str =
    "first, if {pod} was the primary when it went down, make sure that it starts as a replica of {primary}";

/// Messages of Kubernetes and of the engines, with their causes.
static SYMPTOMS: LazyLock<Vec<Advice>> = LazyLock::new(|| parse(include_str!("symptoms.yaml")));

/// What to do about each kind of finding, unless its rule or a symptom knows better.
static REMEDIES: LazyLock<Vec<Advice>> = LazyLock::new(|| parse(include_str!("remedies.yaml")));

/// The findings that quote a container or its server, to which a symptom applies unless it lists others.
const WITH_OUTPUT: [Code; 3] = [Code::PodRestarting, Code::PodNotReady, Code::ProbeFailed];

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
    cause: Option<String>,
    critical: bool,
    common: bool,
    cumulative: bool,
    suspect: Option<Code>,
    why: Option<String>,
    options: Vec<String>,
}

#[expect(clippy::expect_used, reason = "the tables are part of the program, and a test parses them")]
fn parse(table: &str) -> Vec<Advice> {
    serde_saphyr::from_str(table).expect("the table is valid")
}

impl Advice {
    fn is_for(&self, engine: &str, code: Code) -> bool {
        let codes = if self.codes.is_empty() { &WITH_OUTPUT[..] } else { &self.codes };
        codes.contains(&code) && (self.engines.is_empty() || self.engines.iter().any(|name| name == engine))
    }
}

/// How much a message in a log explains.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Relevance {
    /// Clients cause it, too, so it counts only at the end of the log.
    LastLines,
    /// It explains why the process has ended.
    Anywhere,
    /// It also explains why a probe fails.
    Critical,
}

/// The texts to look for in the log of an engine, in lower case, the most specific first.
pub(super) fn log_texts(engine: &str) -> impl Iterator<Item = (&'static str, Relevance)> {
    let rows = SYMPTOMS.iter().filter(move |row| row.codes.is_empty() && row.is_for(engine, Code::PodRestarting));
    let (common, rare): (Vec<_>, Vec<_>) = rows.partition(|row| row.common);
    rare.into_iter().chain(common).flat_map(|row| {
        let relevance = match row {
            Advice { common: true, .. } => Relevance::LastLines,
            Advice { critical: true, .. } => Relevance::Critical,
            _ => Relevance::Anywhere,
        };
        row.texts.iter().map(move |text| (text.as_str(), relevance))
    })
}

/// Completes the findings of a StatefulSet.
pub(super) fn apply<'a>(
    database: &DatabaseContext<'a>,
    context: &SetContext<'a>,
    engine: &str,
    topology: &Topology,
    findings: &mut Findings,
) {
    for raw in &mut findings.0 {
        let subject = Subject::of(database, context, engine, topology, &raw.finding);
        let (code, message) = (raw.finding.code, raw.finding.message.to_ascii_lowercase());
        let matches = |row: &&Advice| {
            row.is_for(engine, code)
                && (row.texts.is_empty() || row.texts.iter().any(|text| message.contains(text)))
                && row.why.iter().all(|why| subject.fill(why, str::to_owned).is_some())
                && (row.options.is_empty() || row.options.iter().any(|option| subject.remedy(option).is_some()))
        };
        let mut symptoms = SYMPTOMS.iter().filter(matches);
        if let Some(symptom) = symptoms.next() {
            subject.add(symptom, raw);
            for other in symptoms.filter(|other| symptom.cumulative && other.cumulative) {
                raw.name_cause(SEVERAL_REASONS);
                raw.finding.options.extend(other.options.iter().filter_map(|option| subject.remedy(option)));
            }
        }
        if raw.finding.next.is_none()
            && raw.finding.options.is_empty()
            && let Some(remedy) = REMEDIES.iter().find(matches)
        {
            subject.add(remedy, raw);
        }
        let may_return = |ordinal| role_reset::may_return_as_primary(database, subject.set, topology, ordinal);
        if KEEP_MEMBER_DOWN.contains(&code) && subject.ordinal.is_some_and(may_return) {
            raw.finding.options.splice(..0, subject.remedy(DEMOTE_FIRST));
        }
    }
}

/// The objects around the subject of a finding.
struct Subject<'s, 'a> {
    set: &'s SetContext<'a>,
    ordinal: Option<&'s OrdinalContext<'a>>,
    engine: &'s str,
    topology: &'s Topology,
    /// The replicas of the database.
    replicas: usize,
    /// The name in the subject.
    name: String,
    /// The engine's ID of a member without a pod.
    member_id: Option<String>,
}

impl<'s, 'a> Subject<'s, 'a> {
    fn of(
        database: &'s DatabaseContext<'a>,
        context: &'s SetContext<'a>,
        engine: &'s str,
        topology: &'s Topology,
        finding: &Finding,
    ) -> Self {
        let is_on_node = |ordinal: &&OrdinalContext<'a>| {
            nodes::node_of(context, ordinal).is_some_and(|node| Kind::Node.subject(&node.meta.name) == finding.subject)
        };
        let on_node = || finding.subject.starts_with("node/").then(|| context.ordinals.iter().find(is_on_node))?;
        let (set, ordinal) = database
            .ordinal_about(&finding.subject)
            .map_or_else(|| (context, on_node()), |(set, one)| (set, Some(one)));
        let name = finding.subject.rsplit('/').next().unwrap_or_default().to_owned();
        let mut without_pod = topology.members_without_pod.value().into_iter().flatten();
        let member = without_pod.find(|member| finding.message.contains(&format!("member {member},")));
        Self {
            set,
            ordinal,
            engine,
            topology,
            replicas: database.replicas(),
            name,
            member_id: member.and_then(|member| member_id(member)),
        }
    }

    fn add(&self, advice: &Advice, raw: &mut RawFinding) {
        if let Some(cause) = &advice.cause {
            raw.name_cause(cause);
        }
        raw.suspect = advice.suspect.or(raw.suspect);
        let finding = &mut raw.finding;
        if advice.critical {
            finding.severity = Severity::Critical;
        }
        if let Some(why) = advice.why.as_ref().and_then(|why| self.fill(why, str::to_owned)) {
            finding.why = why;
        }
        let options: Vec<Remedy> = advice.options.iter().filter_map(|option| self.remedy(option)).collect();
        if !options.is_empty() {
            (finding.options, finding.next) = (options, None);
        }
    }

    /// Builds an option; `None` if it does not apply to these objects.
    fn remedy(&self, option: &str) -> Option<Remedy> {
        let (action, command) = option.split_once(" => ").map_or((option, None), |(action, rest)| (action, Some(rest)));
        let command = match command {
            Some("FAILOVER") if !self.needs_failover() => return None,
            Some("FAILOVER") => Some("stateful promote {database} --failover -n {ns}"),
            Some("ELECT") if !self.are_roles_known() => return None,
            Some("ELECT") => Some("stateful promote {database} -n {ns}"),
            Some("REPAIR") => Some("stateful promote {database} --to {primary} -n {ns}"),
            Some("MIGRATE") => Some("stateful migrate {pod} -n {ns}"),
            Some("REBUILD") => Some("stateful rebuild {pod} -n {ns}").filter(|_| {
                // With a local volume, even a refusal is useful: it names the engine's own way.
                self.value("replica").is_some()
                    && engines::by_name(self.engine).is_some_and(crate::engine::Engine::is_rebuild_verified)
                    || self.value("pinned").is_some()
            }),
            Some("RESIZE") => return Some(Remedy { action: action.to_owned(), command: Some(self.resize_command()?) }),
            other => other,
        };
        let checked = |name: &str| phrase::command("{}", &[&name]);
        let command = match command {
            Some(command) => Some(format!("kubectl {}", self.fill(command, checked)?)),
            None => None,
        };
        Some(Remedy { action: self.fill(action, checked)?, command })
    }

    /// Whether a replica could replace a failed primary. If one still receives changes, a primary is probably running.
    fn needs_failover(&self) -> bool {
        let members = &self.topology.members;
        engines::by_name(self.engine).is_some_and(|engine| engine.promoter.is_some())
            && !self.are_roles_known()
            && members.iter().all(|member| member.obstacle.is_none())
            && members.iter().any(|member| member.role == Known::Value(Role::Replica))
            && !members.iter().any(super::replication::is_receiving)
    }

    /// Whether every ordinal has a member that reports its role.
    fn are_roles_known(&self) -> bool {
        self.topology.members.iter().filter(|member| member.role.value().is_some()).count() >= self.replicas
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
        let is_subject =
            |pvc: &&ClaimContext<'_>| pvc.name.0 == self.name || pvc.volume.is_some_and(|pv| pv.meta.name == self.name);
        claims.iter().find(is_subject).or(claims.first())
    }

    /// The command that makes the volume larger by half.
    fn resize_command(&self) -> Option<String> {
        // Another disk is the full one if this volume is half empty, and does not grow.
        let pvc = self.pvc().filter(|pvc| {
            pvc.usage
                .is_none_or(|usage| usage.used_bytes >= usage.capacity_bytes / 2 || usage.seconds_until_full.is_some())
        })?;
        let capacity = pvc.claim.filter(|claim| claim.requested_bytes <= claim.capacity_bytes)?.capacity_bytes?;
        let others = self
            .set
            .desired_ordinals()
            .flat_map(|ordinal| &ordinal.claims)
            .filter(|other| other.template == pvc.template);
        let bytes = others
            .filter_map(|other| other.claim?.capacity_bytes)
            .fold(capacity.saturating_mul(3).div_ceil(2 << 30) << 30, u64::max);
        Some(super::claims::resize_command(self.set, pvc.template?, bytes))
    }

    fn value(&self, word: &str) -> Option<String> {
        let (set, workload) = (self.set, self.set.workload);
        let pvc = || self.pvc();
        Some(match word {
            "name" => self.name.clone(),
            "ns" => set.namespace().to_owned(),
            "set" => workload.meta.name.clone(),
            "unmanaged" => {
                owners::of(workload).is_none_or(|owner| !owner.reverts).then(|| workload.meta.name.clone())?
            }
            "database" => workload.database_name().to_owned(),
            "service" => Some(workload.service.clone()).filter(|name| !name.is_empty())?,
            "pod" => self.ordinal?.name.to_string(),
            "logs" => {
                let pod = self.ordinal?.pod?;
                let crashed = state::crash_looping_container(pod, set.index.now()).map(|state| state.name.clone());
                crashed.or_else(|| engines::container(engines::by_name(self.engine)?, workload, pod, None))?.0
            }
            "crashed" => state::crash_looping_container(self.ordinal?.pod?, set.index.now())?.name.to_string(),
            "pvc" => pvc()?.name.to_string(),
            "pv" => pvc()?.claim?.volume.as_ref()?.to_string(),
            "node" => self
                .ordinal?
                .pod?
                .node
                .as_ref()
                .map(ToString::to_string)
                .or_else(|| nodes::pinned_to(set, self.ordinal?))?,
            "pinned" => nodes::pinned_to(set, self.ordinal?)?,
            "unpinned" => self.ordinal.filter(|ordinal| nodes::pinned_to(set, ordinal).is_none())?.name.to_string(),
            "replica" => self.ordinal.filter(|ordinal| self.has_other_copy(ordinal))?.name.to_string(),
            "primary" => {
                let mut primaries = self.topology.primaries();
                primaries.next().filter(|_| primaries.next().is_none())?.pod.to_string()
            }
            "older" => {
                let seconds = workload.meta.created?.duration_since(pvc()?.claim?.meta.created?).as_secs();
                (seconds > EARLIER_SECONDS).then(|| phrase::duration(seconds))?
            }
            "alive" => self.ordinal.filter(|ordinal| self.takes_part_in_replication(ordinal))?.name.to_string(),
            "corrected" => self.ordinal.filter(|ordinal| rollout::is_left_behind(set, ordinal))?.name.to_string(),
            "held" => {
                let is_ordered = workload.pod_management == PodManagement::OrderedReady;
                set.desired_ordinals().find(|ordinal| is_ordered && ordinal.pod.is_none())?.name.to_string()
            }
            "original" => self.ordinal.filter(|ordinal| has_oldest_claim(set, ordinal))?.name.to_string(),
            "most" => nodes::most_down(set)?,
            "id" => self.member_id.clone()?,
            _ => return None,
        })
    }

    /// Whether a member is seen to run: it responds, it receives changes, or only it can be the source of those that others receive.
    fn takes_part_in_replication(&self, ordinal: &OrdinalContext<'_>) -> bool {
        let (members, is_receiving) = (&self.topology.members, super::replication::is_receiving);
        let are_replicas =
            members.iter().all(|member| member.pod == ordinal.name || member.role == Known::Value(Role::Replica));
        self.topology.member(&ordinal.name).is_some_and(|own| own.role.value().is_some() || is_receiving(own))
            || self
                .topology
                .findings
                .iter()
                .any(|one| one.code == Code::StalePrimary && one.subject == Kind::Pod.subject(&ordinal.name))
            || are_replicas && self.topology.upstream.is_none() && members.iter().any(is_receiving)
    }

    /// Whether another member is the only primary, or there are peers that serve.
    fn has_other_copy(&self, ordinal: &OrdinalContext<'_>) -> bool {
        let others = self.topology.members.iter().filter(|member| member.pod != ordinal.name);
        self.topology.primaries().count() <= 1
            && others.filter_map(|member| member.role.value()).any(|role| matches!(role, Role::Primary | Role::Peer))
    }
}

/// Whether the PVC of an ordinal is clearly older than those of all others.
fn has_oldest_claim(set: &SetContext<'_>, own: &OrdinalContext<'_>) -> bool {
    let others = set.ordinals.iter().filter(|other| other.name != own.name);
    own.first_claim().is_some_and(|claim| claim.predates(others.filter_map(OrdinalContext::first_claim)))
}

/// Splits a text at its first `{word}`. Other braces are those of JSON.
fn next_placeholder(text: &str) -> Option<(&str, &str, &str)> {
    text.match_indices('{').find_map(|(at, _)| {
        let (word, after) = text[at + 1..].split_once('}')?;
        (!word.is_empty() && word.bytes().all(|letter| letter.is_ascii_lowercase())).then(|| (&text[..at], word, after))
    })
}

/// The ID in the name of a member: "node 4 (host)" of CockroachDB, "name (ID)" of etcd.
fn member_id(member: &str) -> Option<String> {
    let id = match member.strip_prefix("node ") {
        Some(rest) => rest.split(' ').next()?,
        None => member.strip_suffix(')')?.rsplit_once('(')?.1,
    };
    Some(id.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const WORDS: &str = "name ns set unmanaged database service pod logs crashed pvc pv node pinned unpinned replica primary larger older alive corrected held original most id";

    #[test]
    fn the_tables_use_only_known_placeholders_and_engines() {
        for row in SYMPTOMS.iter().chain(&*REMEDIES) {
            assert!(row.engines.iter().all(|name| engines::by_name(name).is_some()), "{:?}", row.engines);
            assert!(row.texts.iter().all(|text| *text == text.to_ascii_lowercase()), "{:?}", row.texts);
            assert!(row.cause.iter().all(|cause| !cause.contains([':', '{'])), "{:?}", row.cause);
            for mut rest in row.options.iter().chain(&row.why).map(String::as_str) {
                while let Some((_, word, after)) = next_placeholder(rest) {
                    assert!(WORDS.split(' ').any(|known| known == word), "{word}");
                    rest = after;
                }
            }
        }
    }

    #[test]
    fn every_kind_of_finding_has_a_remedy_that_always_applies() {
        let is_unconditional = |option: &String| {
            let known = ["{name}", "{ns}", "{set}", "{database}"]
                .iter()
                .fold(option.clone(), |text, word| text.replace(word, ""));
            // The text of a rebuild is shown without its command, too.
            let needs_command = known.ends_with(|last: char| last.is_ascii_uppercase()) && !known.ends_with("REBUILD");
            next_placeholder(&known).is_none() && !needs_command
        };
        let has_remedy = |code: &&Code| {
            let mut rows = REMEDIES
                .iter()
                .filter(|row| row.engines.is_empty() && row.texts.is_empty() && row.codes.contains(code));
            rows.any(|row| row.options.iter().any(is_unconditional))
        };
        let without: Vec<&str> = Code::ALL.iter().filter(|code| !has_remedy(code)).map(|code| code.as_str()).collect();
        // It is only information.
        assert_eq!(without, ["owned-by-operator"]);
    }
}
