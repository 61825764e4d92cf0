//! State of the whole cluster (`nodetool describecluster`): schema, versions, keyspaces.

use std::collections::BTreeMap;

use crate::engine_api::answer::{self, identifier};
use crate::model::Known;

/// The cluster as one node reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Description {
    pub(super) name: String,
    /// Number of schema versions among the reachable nodes.
    pub(super) schemas: usize,
    /// Server versions.
    pub(super) versions: Vec<String>,
    /// The keyspaces; nodetool lists them since 4.0.
    pub(super) keyspaces: Known<Vec<Keyspace>>,
}

/// A keyspace and its replication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Keyspace {
    pub(super) name: String,
    pub(super) replication: Replication,
}

/// Replication strategy with its replication factor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Replication {
    /// Not replicated; each node has its own data.
    Local,
    /// On every node.
    Everywhere,
    /// Replication factor for the whole ring.
    Simple(u32),
    /// Replication factor of each data center.
    Datacenters(BTreeMap<String, u32>),
    /// A strategy that this program does not know.
    Other(String),
}

impl Description {
    pub(super) fn read(text: &str) -> Result<Self, String> {
        let name = text
            .lines()
            .find_map(|line| line.trim_start().strip_prefix("Name: "));
        let name = name.ok_or("unexpected output: no cluster name")?;
        let schemas =
            section(text, "Schema versions:").ok_or("unexpected output: no schema versions")?;
        let reachable = schemas
            .iter()
            .filter_map(|line| line.split_once(": ["))
            .filter(|(key, _)| *key != "UNREACHABLE");
        let reachable = reachable.count();
        if reachable == 0 {
            return Err("unexpected output: no schema version".to_owned());
        }
        let versions = section(text, "Database versions:").unwrap_or_default();
        let keyspaces =
            section(text, "Keyspaces:").map(|lines| lines.into_iter().map(keyspace).collect());
        Ok(Self {
            name: identifier(name),
            schemas: reachable,
            versions: versions
                .iter()
                .filter_map(|line| Some(line.split_once(": [")?.0.to_owned()))
                .collect(),
            keyspaces: match keyspaces {
                Some(Ok(keyspaces)) => Known::Value(keyspaces),
                Some(Err(why)) => Known::Unknown(why),
                None => Known::unknown("this version of nodetool does not list keyspaces"),
            },
        })
    }
}

/// Returns the trimmed lines of a section, up to the next one. Skips blank lines.
fn section<'a>(text: &'a str, title: &str) -> Option<Vec<&'a str>> {
    let depth = |line: &str| line.len() - line.trim_start().len();
    let mut lines = text.lines().skip_while(|line| line.trim() != title);
    let title_depth = depth(lines.next()?);
    let inside = lines.take_while(|line| line.trim().is_empty() || depth(line) > title_depth);
    Some(
        inside
            .map(str::trim)
            .filter(|line| !line.is_empty())
            .collect(),
    )
}

/// Parses `k2 -> Replication class: SimpleStrategy {replication_factor=2}`.
fn keyspace(line: &str) -> Result<Keyspace, String> {
    let parts = line
        .split_once(" -> Replication class: ")
        .and_then(|(name, rest)| {
            let (class, options) = rest.trim_end().strip_suffix('}')?.split_once(" {")?;
            Some((name, class.rsplit('.').next()?, options))
        });
    let (name, class, options) = parts.ok_or_else(|| answer::unexpected(line))?;
    let factors: Option<BTreeMap<String, u32>> = options
        .split(", ")
        .filter(|option| !option.is_empty())
        .map(factor)
        .collect();
    let replication = match (class, factors) {
        ("LocalStrategy", _) => Replication::Local,
        ("EverywhereStrategy", _) => Replication::Everywhere,
        ("SimpleStrategy", Some(factors)) => {
            let factor = factors.get("replication_factor").copied();
            factor.map_or_else(|| Replication::Other(class.to_owned()), Replication::Simple)
        }
        ("NetworkTopologyStrategy", Some(factors))
            if !factors.contains_key("replication_factor") =>
        {
            Replication::Datacenters(factors)
        }
        _ => Replication::Other(identifier(class)),
    };
    Ok(Keyspace {
        name: identifier(name),
        replication,
    })
}

/// Parses `dc1=3`, and `dc1=3/1`: three replicas, one of them transient.
fn factor(option: &str) -> Option<(String, u32)> {
    let (key, value) = option.split_once('=')?;
    let number = value.split('/').next()?.parse().ok()?;
    Some((key.to_owned(), number))
}
