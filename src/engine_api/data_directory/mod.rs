//! Data directories on a volume, read and moved without a server. One script knows all formats, so
//! that it can also name the data of another engine.

use std::fmt;

use itertools::Itertools;
use jiff::Timestamp;

use super::Operations;
use super::operation::Definition;
use super::operation::Parameter::{Number, OneOf, Optional, Path, Word};
use super::script::change_argv;

/// Reports a [`VolumeContent`]. Its argument is the [`DataFormat::word`] of the server.
pub(crate) const INSPECT: Definition = Definition {
    name: "volume.inspect",
    parameters: &[OneOf(&["postgres", "mysql", "mariadb", "redis", "files"])],
    repeated: &[],
    build: |arguments| {
        change_argv(
            concat!(include_str!("volume.sh"), include_str!("inspect.sh")),
            arguments,
        )
    },
};

/// `arrange.sh` names its arguments.
pub(crate) const ARRANGE: Definition = Definition {
    name: "volume.arrange-files",
    parameters: &[
        OneOf(&["apply", "revert"]),
        Word,
        Path,
        Path,
        Optional(&Number),
        Optional(&Number),
    ],
    repeated: &[],
    build: |arguments| {
        change_argv(
            concat!(include_str!("volume.sh"), include_str!("arrange.sh")),
            arguments,
        )
    },
};

/// Fails unless the volume still is as [`VolumeContent::is_empty`] says.
pub(crate) const REQUIRE_EMPTY: Definition = Definition {
    name: "volume.require-empty",
    parameters: &[],
    repeated: &[],
    build: |arguments| {
        let check = "is_volume_empty || failed 'its database is no longer empty'\nok\n";
        change_argv(&[include_str!("volume.sh"), check].concat(), arguments)
    },
};

pub(crate) const OPERATIONS: Operations = Operations {
    definitions: &[INSPECT, ARRANGE, REQUIRE_EMPTY],
    ..Operations::NONE
};

/// The start of the directory in which [`ARRANGE`] keeps the files that it has replaced.
pub(crate) const SET_ASIDE: &str = "/.kubectl-stateful-";

/// The files of a server that can start under any host name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumString, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum DataFormat {
    Postgres,
    Mysql,
    Mariadb,
    Redis,
    /// A whole volume, whose files are neither checked nor moved.
    Files,
}

impl DataFormat {
    pub(crate) fn word(self) -> &'static str {
        self.into()
    }

    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::Postgres => "PostgreSQL",
            Self::Mysql => "MySQL",
            Self::Mariadb => "MariaDB",
            Self::Redis => "Redis",
            Self::Files => "files",
        }
    }

    /// The part of a version that decides the format of the files.
    pub(crate) fn series(self, version: &Version) -> &[u32] {
        let has_one_number = self == Self::Postgres && version.0.first() >= Some(&10);
        let length = if has_one_number { 1 } else { 2 };
        &version.0[..version.0.len().min(length)]
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Version(Vec<u32>);

impl Version {
    fn parse(text: &str) -> Option<Self> {
        let numbers: Option<Vec<u32>> = text
            .split('.')
            .take(3)
            .map(|number| number.parse().ok())
            .collect();
        numbers.map(Self)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.iter().join("."))
    }
}

/// A property of a data directory that decides how a server starts with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumString)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum Trait {
    /// It names a primary to replicate from.
    Replica,
    /// It belongs to a node of Galera or Redis Cluster.
    Clustered,
    /// It has no `postgresql.conf`.
    Unconfigured,
    /// Its WAL or a tablespace is behind a link that the helper pod cannot follow.
    Linked,
    Rdb,
    Aof,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DataDirectory {
    /// From the top of the volume, which is `/`.
    pub(crate) path: String,
    pub(crate) format: DataFormat,
    pub(crate) version: Option<Version>,
    pub(crate) owner: u32,
    pub(crate) bytes: u64,
    pub(crate) written: Timestamp,
    pub(crate) traits: Vec<Trait>,
}

/// The report of [`INSPECT`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct VolumeContent {
    pub(crate) server_version: Option<Version>,
    /// The data directory in the container, according to its image and its variables.
    pub(crate) server_directory: String,
    pub(crate) server_user: u32,
    /// Whether the helper pod has run as root.
    pub(crate) was_root: bool,
    /// The owner of the top of the volume.
    pub(crate) owner: u32,
    /// The owner of a directory that could not be read.
    pub(crate) closed_by: Option<u32>,
    pub(crate) directories: Vec<DataDirectory>,
    /// Whether it has only a database without tables, as a new installation does.
    pub(crate) is_empty: bool,
}

impl VolumeContent {
    /// `None` if the report is incomplete. Its only texts are paths of one word, so screens need
    /// not quote them.
    pub(crate) fn parse(report: &str) -> Option<Self> {
        let mut lines = report.strip_suffix("\nend")?.lines();
        let first: Vec<&str> = lines.next()?.split(' ').collect();
        let ["server", version, directory, user, helper, owner] = first[..] else {
            return None;
        };
        let mut content = Self {
            server_version: Version::parse(version),
            server_directory: parse_path(directory)?,
            server_user: user.parse().ok()?,
            was_root: helper == "0",
            owner: owner.parse().ok()?,
            closed_by: None,
            directories: Vec::new(),
            is_empty: false,
        };

        for line in lines {
            let words: Vec<&str> = line.split(' ').collect();
            match words[..] {
                ["empty"] => content.is_empty = true,
                ["closed", owner] => content.closed_by = Some(owner.parse().ok()?),
                [
                    "data",
                    path,
                    format,
                    version,
                    owner,
                    kibibytes,
                    written,
                    traits,
                ] => {
                    content.directories.push(DataDirectory {
                        path: parse_path(path)?,
                        format: format.parse().ok()?,
                        version: Version::parse(version),
                        owner: owner.parse().ok()?,
                        bytes: kibibytes.parse::<u64>().ok()?.checked_mul(1024)?,
                        written: Timestamp::from_second(written.parse().ok()?).ok()?,
                        traits: traits
                            .split(',')
                            .filter_map(|word| word.parse().ok())
                            .collect(),
                    });
                }
                _ => return None,
            }
        }
        Some(content)
    }

    pub(crate) fn at(&self, path: &str) -> Option<&DataDirectory> {
        self.directories
            .iter()
            .find(|directory| directory.path == path)
    }
}

/// An absolute path of one word, without empty parts; `None` for any other text.
pub(crate) fn parse_path(text: &str) -> Option<String> {
    if !Path.accepts(text) || text.contains(' ') {
        return None;
    }
    let mut parts = text.split('/').filter(|part| !["", "."].contains(part));
    Some(format!("/{}", parts.join("/")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_counts_only_if_it_is_complete_and_has_no_free_text() {
        let report = "server 7.0.15 /data/ 999 0 0\ndata /a redis unknown 1 2 3 -,rdb,aof\nend";
        let content = VolumeContent::parse(report).unwrap();
        assert_eq!(content.server_directory, "/data");
        assert_eq!(content.at("/a").unwrap().traits, [Trait::Rdb, Trait::Aof]);

        for length in 0..report.len() {
            assert_eq!(VolumeContent::parse(&report[..length]), None);
        }
        for path in ["/a b", "/$(id)", "/../a"] {
            assert_eq!(VolumeContent::parse(&report.replace("/a", path)), None);
        }
    }
}
