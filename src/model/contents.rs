//! What fills a volume.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The kind of files that takes the most space on a volume. Their names are not kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LargestFiles {
    pub kind: FileKind,
    pub bytes: u64,
}

/// Files that grow for different reasons.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum FileKind {
    BinaryLogs,
    RelayLogs,
    Wal,
    AppendOnly,
    Other,
}

impl FileKind {
    pub fn noun(self) -> &'static str {
        match self {
            Self::BinaryLogs => "binary logs",
            Self::RelayLogs => "relay logs",
            Self::Wal => "WAL files",
            Self::AppendOnly => "append-only files",
            Self::Other => "data and other files",
        }
    }

    fn of_log(name: &str) -> Option<Self> {
        let (stem, extension) = name.rsplit_once('.').unwrap_or((name, ""));
        let is_numbered = extension.len() >= 6 && extension.parse::<u64>().is_ok();
        if name == "pg_wal" {
            Some(Self::Wal)
        } else if extension == "aof" {
            Some(Self::AppendOnly)
        } else if is_numbered && stem.contains("relay") {
            Some(Self::RelayLogs)
        } else if is_numbered && stem.contains("bin") {
            Some(Self::BinaryLogs)
        } else {
            None
        }
    }
}

impl LargestFiles {
    /// The command that lists a volume, down to the depth at which charts have these files.
    pub fn command(mount: &str) -> Vec<String> {
        ["du", "-akx", "-d", "3", "--", mount]
            .map(str::to_owned)
            .into()
    }

    /// Reads the output of [`Self::command`]; `None` if it lacks its last line, the total.
    pub fn parse(output: &str, mount: &str) -> Option<Self> {
        let mut sizes = BTreeMap::<FileKind, u64>::new();
        for line in output.lines() {
            let (kibibytes, path) = line.split_once('\t')?;
            let bytes = kibibytes.parse::<u64>().ok()?.saturating_mul(1024);
            if let Some(kind) = FileKind::of_log(path.rsplit('/').next()?) {
                let sum = sizes.entry(kind).or_default();
                *sum = sum.saturating_add(bytes);
            }
            if path == mount {
                let others = sizes.values().copied().fold(bytes, u64::saturating_sub);
                sizes.insert(FileKind::Other, others);
                let (kind, bytes) = sizes.into_iter().max_by_key(|(_, bytes)| *bytes)?;
                return Some(Self { kind, bytes });
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_are_added_up_and_compared_with_the_rest_of_the_volume() {
        let files = "40\t/v/binlog.000001\n30\t/v/binlog.000002\n9\t/v/db-relay-bin.000001\n";
        let largest = |total: &str| {
            let found = LargestFiles::parse(&format!("{files}{total}"), "/v")?;
            Some((found.kind, found.bytes >> 10))
        };
        assert_eq!(largest("100\t/v"), Some((FileKind::BinaryLogs, 70)));
        assert_eq!(largest("179\t/v"), Some((FileKind::Other, 100)));
        assert_eq!(largest(""), None);
    }
}
