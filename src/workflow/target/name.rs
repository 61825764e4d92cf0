//! A name as it is typed, in every form that kubectl takes, and `NAME/ORDINAL`.

use itertools::Itertools;

use crate::failure::{Failure, FailureKind};
use crate::model::{PodName, Workload, WorkloadName, parse_ordinal, split_ordinal};
use crate::phrase::{kubectl, list, text};

/// The resource names that kubectl accepts for StatefulSets.
pub(crate) const KINDS: [&str; 8] = [
    "sts",
    "sts.apps",
    "statefulset",
    "statefulsets",
    "statefulset.apps",
    "statefulsets.apps",
    "statefulset.v1.apps",
    "statefulsets.v1.apps",
];

const POD_KINDS: [&str; 3] = ["po", "pod", "pods"];

const CLAIM_KINDS: [&str; 3] = ["pvc", "persistentvolumeclaim", "persistentvolumeclaims"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// Also a database of several.
    StatefulSet,
    Pod,
    Claim,
}

/// What a command works on. It decides only where a word has two meanings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wanted {
    Database,
    /// Also one that was removed.
    Member,
    Either,
}

/// The databases that a name means, and the member if it names one.
pub(crate) type Meaning = (Vec<WorkloadName>, Option<PodName>);

/// A word that names a database, a StatefulSet, a Helm release, a member or its PVC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Name {
    pub(crate) word: String,
    kind: Option<Kind>,
    #[expect(clippy::struct_field_names, reason = "the word without its kind")]
    pub(crate) name: WorkloadName,
    ordinal: Option<u32>,
    /// Whether its command also works on a PVC that belongs to no member.
    pub(super) may_be_standalone: bool,
}

fn kind_of(word: &str) -> Option<Kind> {
    let word = word.to_lowercase();
    if KINDS.contains(&word.as_str()) {
        return Some(Kind::StatefulSet);
    }
    if CLAIM_KINDS.contains(&word.as_str()) {
        return Some(Kind::Claim);
    }
    POD_KINDS.contains(&word.as_str()).then_some(Kind::Pod)
}

fn usage(message: String) -> Failure {
    Failure::new(FailureKind::Usage, message)
}

impl Name {
    /// Parses names, which may follow their kind as in `kubectl get sts db`.
    pub(crate) fn all(words: &[String]) -> Result<Vec<Self>, Failure> {
        match words {
            [kind] if KINDS.contains(&kind.as_str()) => Ok(Vec::new()),
            [kind, names @ ..] if kind_of(kind).is_some() && !names.is_empty() => {
                let with_kind = |name| Self::parse(&format!("{kind}/{name}"));
                names.iter().map(with_kind).collect()
            }
            _ => words.iter().map(|word| Self::parse(word)).collect(),
        }
    }

    pub(crate) fn one(words: &[String]) -> Result<Self, Failure> {
        match <[Self; 1]>::try_from(Self::all(words)?) {
            Ok([name]) => Ok(name),
            Err(_) => Err(usage("specify one StatefulSet".to_owned())),
        }
    }

    pub(crate) fn parse(word: &str) -> Result<Self, Failure> {
        let (rest, ordinal) = match word.rsplit_once('/') {
            Some((rest, end)) if kind_of(rest).is_none() && parse_ordinal(end).is_some() => {
                (rest, parse_ordinal(end))
            }
            Some(_) | None => (word, None),
        };
        let (kind, name) = match rest.split_once('/') {
            None => (None, rest),
            Some(("database", name)) => (Some(Kind::StatefulSet), name),
            Some((kind, name)) if kind_of(kind).is_some() => (kind_of(kind), name),
            Some(_) => {
                return Err(usage(format!("{word} is not a StatefulSet"))
                    .unknown_name(word)
                    .hint("pass a StatefulSet: NAME, sts/NAME or statefulset/NAME"));
            }
        };

        let is_valid = |byte: u8| {
            byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-' || byte == b'.'
        };
        if name.is_empty() || name.len() > 253 || !name.bytes().all(is_valid) {
            let hint = text!(
                "valid names have only lower-case letters, digits, dashes and dots; {} lists them",
                kubectl("stateful status", &[])
            );
            return Err(usage(format!("`{word}` is not a valid name of a StatefulSet")).hint(hint));
        }
        Ok(Self {
            word: word.to_owned(),
            kind,
            name: name.into(),
            ordinal,
            may_be_standalone: false,
        })
    }

    /// The same name for a command that also takes a PVC without a StatefulSet.
    pub(crate) fn or_claim(self) -> Self {
        Self {
            may_be_standalone: true,
            ..self
        }
    }

    /// The PVC that it names.
    pub(crate) fn claim(&self) -> Option<&str> {
        (self.kind == Some(Kind::Claim)).then_some(self.name.as_str())
    }

    /// The error for a PVC that no member has.
    pub(crate) fn without_member(&self) -> String {
        format!("{} belongs to no member of a StatefulSet", self.word)
    }

    /// Whether its form alone shows that it names a member.
    pub(crate) fn is_member(&self) -> bool {
        matches!(self.kind, Some(Kind::Pod | Kind::Claim)) || self.ordinal.is_some()
    }

    /// The StatefulSet that it would belong to as the name of a pod, or else the name itself.
    pub(crate) fn stem(&self) -> WorkloadName {
        match split_ordinal(self.name.as_str()) {
            Some((stem, _)) if self.may_be_pod() => stem.into(),
            Some(_) | None => self.name.clone(),
        }
    }

    fn may_be_pod(&self) -> bool {
        self.kind != Some(Kind::StatefulSet) && self.ordinal.is_none()
    }

    /// Resolves it among the StatefulSets of a namespace; no database if it is unknown.
    pub(crate) fn meaning(&self, sets: &[Workload], wanted: Wanted) -> Result<Meaning, Failure> {
        if let Some(claim) = self.claim() {
            let owner = sets
                .iter()
                .find_map(|set| Some((set, set.member_of_claim(claim)?.0)));
            return Ok(owner.map_or_default(|(set, member)| (vec![set.name()], Some(member))));
        }
        let name = &self.name;
        let is_set = self.kind != Some(Kind::Pod) && sets.iter().any(|set| set.is_called(name));
        let mut owner = None;
        if self.may_be_pod() {
            owner = sets
                .iter()
                .find(|set| set.ordinal_of(name.as_str()).is_some());
        }
        let is_present = owner.is_some_and(|set| set.has_member(name.as_str()));
        let mut databases = Vec::new();
        if is_set {
            databases.push(name.clone());
        } else if self.kind.is_none() {
            let of_release = sets
                .iter()
                .filter(|set| set.release() == Some(name.as_str()));
            databases.extend(of_release.map(|set| set.database_name().into()).unique());
        }

        let is_pod = match wanted {
            Wanted::Either if is_set && is_present => {
                return Err(usage(format!("{name} is both a pod and a StatefulSet"))
                    .hint(format!("pass pod/{name} or sts/{name}")));
            }
            Wanted::Either => is_present || databases.is_empty(),
            Wanted::Database => is_present && !is_set,
            Wanted::Member => true,
        };
        if let Some(set) = owner
            && is_pod
        {
            return Ok((vec![set.name()], Some(name.as_str().into())));
        }
        let (Some(ordinal), [database]) = (self.ordinal, &databases[..]) else {
            return Ok((databases, None));
        };

        let own: Vec<&Workload> = sets.iter().filter(|set| set.is_called(database)).collect();
        let set = only_set(&own, database)?;
        let member = set.pod_name(ordinal);
        if wanted == Wanted::Database && !set.has_member(member.as_str()) {
            return Err(usage(format!("pod/{member} not found")));
        }
        Ok((vec![set.name()], Some(member)))
    }

    /// The member that it names in the database of these StatefulSets. An ordinal alone will do.
    pub(crate) fn member_of(&self, sets: &[Workload]) -> Result<PodName, Failure> {
        if let ([set], Some(ordinal)) = (sets, parse_ordinal(self.name.as_str())) {
            return Ok(set.pod_name(ordinal));
        }
        let (databases, member) = self.meaning(sets, Wanted::Member)?;
        let named = sets.iter().find(|set| databases.contains(&set.name()));
        let is_alone = |set: &&Workload| set.replicas == 1;
        let first = |set: &Workload| set.pod_name(set.first_ordinal);
        if let Some(member) = member.or(named.filter(is_alone).map(first)) {
            return Ok(member);
        }

        let database = sets.first().map(Workload::database_display);
        let message = format!(
            "{} is not a pod of {}",
            self.name,
            database.unwrap_or_default()
        );
        let ordinal = if sets.len() == 1 {
            ", or an ordinal"
        } else {
            ""
        };
        let examples = list(&sets.iter().map(first).collect_vec());
        Err(usage(message).hint(format!(
            "pass the name of a pod, such as {examples}{ordinal}"
        )))
    }
}

/// The StatefulSet of a database that has this name, or else its only one.
pub(super) fn only_set<'s>(
    sets: &[&'s Workload],
    name: &WorkloadName,
) -> Result<&'s Workload, Failure> {
    if let Some(set) = sets
        .iter()
        .find(|set| sets.len() == 1 || set.name() == *name)
    {
        return Ok(set);
    }
    let names: Vec<WorkloadName> = sets.iter().map(|set| set.name()).collect();
    let database = sets[0].database_display();
    Err(usage(format!(
        "{database} has several StatefulSets: {}",
        list(&names)
    ))
    .hint("specify one of them"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `db` has three members, and `db-2` one; `cache` and `db` belong to the release `app`.
    fn meaning(line: &str, wanted: Wanted) -> String {
        let set = |name: &str, replicas, release: &str| {
            let mut set = Workload {
                replicas,
                ..Workload::default()
            };
            set.meta.name = name.to_owned();
            set.template
                .labels
                .insert("release".to_owned(), release.to_owned());
            set
        };
        let sets = [
            set("cache", 1, "app"),
            set("db", 3, "app"),
            set("db-2", 1, "shop"),
        ];
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        match Name::one(&words).and_then(|name| name.meaning(&sets, wanted)) {
            Ok((databases, Some(member))) => format!("{member} of {}", list(&databases)),
            Ok((databases, None)) => list(&databases),
            Err(failure) => failure.message.without_flags(),
        }
    }

    #[test]
    fn every_form_has_the_same_meaning_for_every_command() {
        let cases = [
            ("db|sts/db|StatefulSet/db|statefulsets.apps/db|sts db", "db"),
            (
                "db-0|db/0|sts/db/0|po/db-0|pods/db-0|pod db-0",
                "db-0 of db",
            ),
            ("pod/db-2|db/2", "db-2 of db"),
            ("sts/db-2|shop", "db-2"),
            ("shop/0|db-2-0", "db-2-0 of db-2"),
            ("app", "cache and db"),
            ("sts/db-0|pod/db|sts/app|other", ""),
            ("deploy/web", "deploy/web is not a StatefulSet"),
        ];
        for (lines, expected) in cases {
            for line in lines.split('|') {
                for wanted in [Wanted::Database, Wanted::Member, Wanted::Either] {
                    assert_eq!(meaning(line, wanted), expected, "{line} {wanted:?}");
                }
            }
        }
    }

    #[test]
    fn a_command_decides_only_between_two_meanings_and_about_removed_members() {
        let all =
            |line| [Wanted::Database, Wanted::Member, Wanted::Either].map(|one| meaning(line, one));
        assert_eq!(
            all("db-2"),
            ["db-2", "db-2 of db", "db-2 is both a pod and a StatefulSet"]
        );
        assert_eq!(all("db-7"), ["", "db-7 of db", "db-7 of db"]);
    }

    #[test]
    fn invalid_names_are_refused() {
        for bad in [
            "",
            "sts/",
            "DB",
            "a b",
            "db\u{1b}[31m",
            "../x",
            "db/02",
            "db/x",
        ] {
            assert!(Name::parse(bad).is_err(), "{bad:?}");
        }
    }
}
