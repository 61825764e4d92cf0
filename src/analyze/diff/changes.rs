//! Accounts for each field that an apply changes: a rule judges it, or it is listed.

use itertools::Itertools;
use serde_json::Value;

use super::{Input, Kind, Prediction};
use crate::model::{
    Applied, ContainerName, IMMUTABLE_FIELDS, Severity, Subject, changed_paths, parse_bytes,
};
use crate::phrase::{list, mask, name_or_quote, quantity};

/// The fields of a StatefulSet's spec with a rule, beside the immutable ones, or without an effect
/// on its data and its clients.
const JUDGED_IN_SET: [&str; 5] = [
    "minReadySeconds",
    "ordinals",
    "persistentVolumeClaimRetentionPolicy",
    "replicas",
    "revisionHistoryLimit",
];

/// What is known about the changes of one object.
#[derive(Default)]
pub(super) struct Account {
    pub(super) is_changed: bool,
    pub(super) findings: Vec<Prediction>,
    pub(super) not_judged: Vec<String>,
}

impl Account {
    pub(super) fn of(findings: Vec<Prediction>) -> Self {
        Self {
            findings,
            ..Self::default()
        }
    }

    fn new(applied: &Applied, subject: &Subject, is_judged: impl Fn(&[&str]) -> bool) -> Self {
        let paths = changed_paths(&applied.before, &applied.after);
        let paths = paths
            .iter()
            .map(|path| path.iter().map(String::as_str).collect_vec());
        let is_harmless = |path: &[&str]| match path {
            ["metadata", _, key] if key.starts_with("kubectl-stateful.io/") => false,
            ["metadata", "labels", ..] => true,
            _ => is_judged(path),
        };
        Self {
            is_changed: paths.len() > 0,
            findings: failures(applied, subject),
            not_judged: paths
                .filter(|path| !is_harmless(path))
                .map(|path| name_of(&path))
                .dedup()
                .collect(),
        }
    }

    /// Adds that of another object, which has this name.
    pub(super) fn include(&mut self, other: Self, name: &str) {
        self.is_changed |= other.is_changed;
        self.findings.extend(other.findings);
        let fields = other.not_judged.into_iter();
        self.not_judged
            .extend(fields.map(|field| format!("{field} of {name}")));
    }
}

/// A field as a person would name it. That is one entry of a list or a map, and no detail of it.
fn name_of(path: &[&str]) -> String {
    let path = path.strip_prefix(&["spec"]).unwrap_or(path);
    let path = path.strip_prefix(&["template", "spec"]).unwrap_or(path);
    let length = match path {
        ["containers" | "initContainers", _, "env", ..] | ["template", ..] => 4,
        [
            "containers" | "initContainers" | "metadata" | "updateStrategy",
            ..,
        ] => 3,
        ["volumes", ..] => 2,
        _ => 1,
    };
    let words = path.iter().take(length);
    mask(&words.map(|word| name_or_quote(*word)).join("."))
}

/// Why the apply itself fails.
fn failures(applied: &Applied, subject: &Subject) -> Vec<Prediction> {
    let mut findings = Vec::new();
    if let Some(why) = &applied.rejection {
        let message = format!("the API server rejects {subject}");
        let finding = Prediction::new(Severity::Critical, Kind::Rejected, subject.clone(), message);
        findings.push(finding.details([why.clone()]));
    }
    if !applied.conflicts.is_empty() {
        let describe = |(field, manager): &(String, String)| {
            let (field, manager) = (mask(field), manager.as_str());
            format!(
                "{} has set {}",
                name_or_quote(manager),
                name_or_quote(field)
            )
        };
        let message = format!("the apply of {subject} fails on a conflict");
        let finding = Prediction::new(Severity::Warning, Kind::Conflict, subject.clone(), message);
        findings.push(
            finding
                .details(applied.conflicts.iter().map(describe))
                .option(
                    "keep the present value in the manifests, or upgrade with --force-conflicts",
                    None,
                ),
        );
    }
    findings
}

/// `server` is the container whose image was judged.
pub(super) fn of_set(
    applied: &Applied,
    subject: &Subject,
    server: Option<&ContainerName>,
) -> Account {
    let strategy = applied.after["spec"]["updateStrategy"]["type"].as_str();
    let is_known_strategy = matches!(strategy, None | Some("RollingUpdate" | "OnDelete"));
    Account::new(applied, subject, |path| match path {
        ["metadata", ..]
        | ["spec", "template", "metadata", "labels", ..]
        | [
            "spec",
            "updateStrategy",
            "rollingUpdate",
            "partition" | "maxUnavailable",
        ] => true,
        ["spec", "updateStrategy", "type"] => is_known_strategy,
        ["spec", "template", "spec", "containers", name, "image"] => {
            server.is_some_and(|server| server.as_str() == *name)
        }
        ["spec", field, ..] => JUDGED_IN_SET.contains(field) || IMMUTABLE_FIELDS.contains(field),
        _ => false,
    })
}

pub(super) fn of_deployment(applied: &Applied, name: &str) -> Account {
    let subject = Subject::Deployment(name.to_owned());
    let is_judged = |path: &[&str]| matches!(path, ["metadata", ..] | ["spec", "selector", ..]);
    let mut account = Account::new(applied, &subject, is_judged);
    let selector = |object: &Value| object["spec"]["selector"].clone();
    if applied.rejection.is_none() && selector(&applied.before) != selector(&applied.after) {
        account.findings.push(immutable(subject, &["selector"]));
    }
    account
}

fn immutable(subject: Subject, fields: &[&str]) -> Prediction {
    let message = format!("the API server rejects the change of {}", list(fields));
    Prediction::new(Severity::Critical, Kind::ImmutableField, subject, message)
}

/// `has_members` is whether the rules of a StatefulSet have judged its selector.
pub(super) fn of_service(applied: &Applied, name: &str, has_members: bool) -> Account {
    let ports = |object: &Value| {
        object["spec"]["ports"]
            .as_array()
            .cloned()
            .unwrap_or_default()
    };
    let (old, new) = (ports(&applied.before), ports(&applied.after));
    let is_same = |one: &Value, other: &Value| {
        let is_udp = |port: &Value| port["protocol"] == "UDP";
        one["port"] == other["port"] && is_udp(one) == is_udp(other)
    };
    let successor = |port: &Value| new.iter().find(|other| is_same(port, other));
    let target = |port: &Value| port.get("targetPort").unwrap_or(&port["port"]).clone();
    // A new port harms no client.
    let are_ports_judged = old.iter().all(|port| {
        successor(port).is_none_or(|next| {
            target(port) == target(next)
                && ["name", "nodePort"]
                    .iter()
                    .all(|key| port[key] == next[key])
        })
    });

    let [before, after] = [&applied.before, &applied.after].map(|service| {
        let address = service["spec"]["clusterIP"].as_str();
        address.filter(|address| !address.is_empty())
    });
    let changes_address = before.zip(after).is_some_and(|(old, new)| old != new);

    let subject = Subject::Service(name.to_owned());
    let mut account = Account::new(applied, &subject, |path| match path {
        ["spec", "ports", ..] => are_ports_judged,
        ["spec", "selector", ..] => has_members,
        ["spec", "clusterIP"] => changes_address,
        _ => false,
    });
    if changes_address {
        let finding = immutable(subject.clone(), &[&format!("the clusterIP of {subject}")]);
        let action = "delete that Service just before the upgrade; its clients fail meanwhile";
        account.findings.retain(|one| !one.is(Kind::Rejected));
        account.findings.push(finding.option(action, None));
    }
    let lost = old.iter().filter(|port| successor(port).is_none());
    let lost = lost.map(|port| port["port"].to_string()).collect_vec();
    if !lost.is_empty() {
        let message = format!("{subject} no longer has the port {}", list(&lost));
        let finding = Prediction::new(Severity::Warning, Kind::ServiceLosesPort, subject, message);
        let action = "keep it in the manifests, or move its clients first";
        account.findings.push(finding.option(action, None));
    }
    account
}

/// <https://kubernetes.io/docs/concepts/storage/persistent-volumes/#expanding-persistent-volumes-claims>
pub(super) fn of_claim(input: &Input<'_>, applied: &Applied, name: &str) -> Account {
    const MUTABLE: [&str; 2] = ["resources", "volumeAttributesClassName"];
    let subject = Subject::Claim(name.into());
    let is_judged = |path: &[&str]| matches!(path, ["spec", field, ..] if *field != MUTABLE[1]);
    let mut account = Account::new(applied, &subject, is_judged);
    if applied.rejection.is_some() {
        return account;
    }

    let paths = changed_paths(&applied.before, &applied.after);
    let fields = paths.iter().filter(|path| path[0] == "spec");
    let fields = fields.filter_map(|path| Some(path.get(1)?.as_str()));
    let fixed = fields.filter(|field| !MUTABLE.contains(field));
    let fixed = fixed.dedup().collect_vec();
    if !fixed.is_empty() {
        account.findings.push(immutable(subject.clone(), &fixed));
    }

    let size = |object: &Value| {
        let size = &object["spec"]["resources"]["requests"]["storage"];
        size.as_u64().or_else(|| parse_bytes(size.as_str()?))
    };
    let sizes = size(&applied.before).zip(size(&applied.after));
    let Some((old, new)) = sizes.filter(|(old, new)| old != new) else {
        return account;
    };
    let class = &applied.before["spec"]["storageClassName"];
    let mut classes = input.snapshot.classes.iter();
    let class = classes.find(|one| *class == one.meta.name);
    let why = match class {
        _ if new < old => "a PVC cannot shrink".to_owned(),
        Some(class) if class.expandable => return account,
        Some(class) => format!("StorageClass {} allows no expansion", class.meta.name),
        None => {
            account.not_judged.push("size".to_owned());
            return account;
        }
    };
    let sizes = format!("its size from {} to {}", quantity(old), quantity(new));
    let finding = immutable(subject, &[&sizes]).details([why]);
    account.findings.push(finding);
    account
}
