//! The format of `symptoms.yaml` and `remedies.yaml`.

use std::sync::LazyLock;

use itertools::Itertools;
use serde::Deserialize;
use strum::VariantArray;

use crate::analyze::findings::cures::Cure;
use crate::model::{Code, Variant, Verb};

/// Messages of Kubernetes and of the engines, with their causes.
pub(super) static SYMPTOMS: LazyLock<Vec<Advice>> =
    LazyLock::new(|| parse(include_str!("../symptoms.yaml")));

/// What to do about each kind of finding, unless its rule or a symptom knows better.
pub(super) static REMEDIES: LazyLock<Vec<Advice>> =
    LazyLock::new(|| parse(include_str!("../remedies.yaml")));

/// The findings that quote a container or its server, to which a symptom applies unless it lists
/// others.
const WITH_OUTPUT: [Code; 3] = [Code::PodRestarting, Code::PodNotReady, Code::ProbeFailed];

/// A row of a table; `symptoms.yaml` describes the format.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Advice {
    pub(super) codes: Vec<Code>,
    pub(super) engines: Vec<String>,
    pub(super) texts: Vec<String>,
    pub(super) variant: Option<Variant>,
    pub(super) when: Vec<Fact>,
    pub(super) unless: Vec<Fact>,
    pub(super) cause: Option<String>,
    pub(super) critical: bool,
    pub(super) common: bool,
    pub(super) cumulative: bool,
    pub(super) suspect: Option<Code>,
    pub(super) why: Option<String>,
    pub(super) options: Vec<Choice>,
}

/// What must agree with a message before its row applies.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Fact {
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
pub(super) struct Choice {
    pub(super) action: String,
    pub(super) command: Option<Template>,
    pub(super) remark: Option<String>,
}

/// A command in a table. Only one that changes nothing can be written out.
pub(super) enum Template {
    Read(Verb, String),
    Change(Named),
    Cure(Cure),
}

/// The changes that the tables suggest.
#[derive(Clone, Copy, strum::EnumString)]
#[strum(serialize_all = "SCREAMING_SNAKE_CASE")]
pub(super) enum Named {
    Failover,
    Recover,
    Elect,
    Repair,
    Migrate,
    Rebuild,
    Resize,
    Restart,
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
    pub(super) fn is_grave(&self) -> bool {
        self.critical
            || self
                .options
                .iter()
                .any(|option| matches!(option.command, Some(Template::Change(_))))
    }

    pub(super) fn is_for(&self, engine: &str, code: Code) -> bool {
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
    pub(super) fn fits(&self, variant: Option<Variant>, evidence: &str) -> bool {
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

#[cfg(test)]
mod tests {
    use super::super::placeholders::next_placeholder;
    use super::*;
    use crate::engines;

    const WORDS: &str = "name ns set only former later database pod logs crashed pvc pv node \
                         pinned unpinned replica primary older alive rejecting corrected blocked \
                         original waited patience memory unresolved linked most id uncopied host";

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
    fn a_symptom_for_all_engines_has_nothing_of_a_single_one() {
        let of_one_engine = [
            "postgres",
            "patroni",
            "pg_",
            "mysql",
            "maria",
            "redis",
            "rabbitmq",
            "etcdctl",
            "nodetool",
            "kafka",
            "mongo",
            "max_map",
            "node.store",
        ];
        for row in SYMPTOMS.iter().filter(|row| row.engines.is_empty()) {
            let mut texts: Vec<&str> = row.options.iter().flat_map(templates).collect();
            texts.extend(row.cause.as_deref());
            for option in &row.options {
                if let Some(Template::Cure(Cure::Debug(script) | Cure::Salvage(script))) =
                    &option.command
                {
                    texts.push(script);
                }
            }
            let advice = texts.join(" ").to_ascii_lowercase();
            for word in of_one_engine {
                assert!(!advice.contains(word), "{word}: {:?}", row.texts);
            }
        }
    }

    #[test]
    fn a_harmless_warning_of_cassandra_is_no_symptom() {
        let warning = "maximum number of memory map areas per process (vm.max_map_count) 65530 is \
                       too low, recommended value: 1048575";
        for engine in ["cassandra", "generic"] {
            assert!(!log_texts(engine).any(|(text, _)| warning.contains(text)));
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
