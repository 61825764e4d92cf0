//! The commands and words of the tables that repair a member in place.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use itertools::Itertools;

use super::storage::reload;
use super::template::TemplateCure;
use crate::analyze::facts::context::{OrdinalContext, SetContext};
use crate::analyze::facts::{owners, revisions};
use crate::engine_api::data_directory::DataFormat;
use crate::engines;
use crate::model::{Call, Change, Command, ContainerSpec, Pod, Request, Topology, VolumeSource};
use crate::phrase::{is_plain, kubectl};

#[expect(
    clippy::expect_used,
    reason = "the table is part of the program, and a test parses it"
)]
static REPAIRS: LazyLock<BTreeMap<String, String>> = LazyLock::new(|| {
    serde_saphyr::from_str(include_str!("repairs.yaml")).expect("the table is valid")
});

/// The settings that a standby needs at least as high as its primary.
/// <https://www.postgresql.org/docs/current/hot-standby.html#HOT-STANDBY-ADMIN>
const STANDBY_LIMITS: [&str; 5] = [
    "max_connections",
    "max_prepared_transactions",
    "max_locks_per_transaction",
    "max_wal_senders",
    "max_worker_processes",
];

/// The programs of the scripts that only read.
const READERS: [&str; 2] = ["du ", "tail "];

/// A command in a table. The scripts are those of `repairs.yaml`.
pub(super) enum Cure {
    /// `SHELL`: `debug` with a copy of the volume.
    Shell,
    /// `DEBUG NAME`: a script that loses no data.
    Debug(&'static str),
    /// `SALVAGE NAME`: a script that may lose data. It gets a copy of the volume, and is not
    /// offered while another member responds.
    Salvage(&'static str),
    /// `FS_GROUP`: an fsGroup for a template that has a user, but no such group.
    FsGroup,
    /// Another change of the template.
    Template(TemplateCure),
    /// `CHOWN`: `adopt` of the member's own PVC, which gives the files to its user.
    Chown,
    /// `CHMOD NAME`: a script whose result the kubelet must not revert at the next mount.
    Chmod(&'static str),
    /// `EXEC NAME`: a repair of the engine that needs no argument.
    Exec(String),
    /// `RELOAD`: a dump, and its restore on a new PVC.
    Reload,
    /// `REPLACE_NODE`: makes an empty member of Cassandra the successor of the node that is down.
    ReplaceNode,
    /// `SHARE_PASSWORD`: makes the master of Redis accept the password of a replica, too.
    SharePassword,
    /// `ROLLOUT`: the replacement of a pod whose template has changed since.
    Rollout,
}

impl Cure {
    pub(super) fn parse(command: &str) -> Option<Self> {
        let (word, rest) = command.split_once(' ').unwrap_or((command, ""));
        let script = REPAIRS.get(rest).map(String::as_str);
        match word {
            "SHELL" => Some(Self::Shell),
            "DEBUG" => script.map(Self::Debug),
            "SALVAGE" => script.map(Self::Salvage),
            "FS_GROUP" => Some(Self::FsGroup),
            "CHOWN" => Some(Self::Chown),
            "CHMOD" => script.map(Self::Chmod),
            "EXEC" => {
                let mut all = engines::ENGINES.iter();
                all.any(|engine| engine.named_repair(rest, &[]).is_some())
                    .then(|| Self::Exec(rest.to_owned()))
            }
            "RELOAD" => Some(Self::Reload),
            "REPLACE_NODE" => Some(Self::ReplaceNode),
            "SHARE_PASSWORD" => Some(Self::SharePassword),
            "ROLLOUT" => Some(Self::Rollout),
            _ => word.parse().ok().map(Self::Template),
        }
    }

    /// Whether it changes files on the volume without a person at a shell.
    pub(super) fn changes_files(&self) -> bool {
        match self {
            Self::Debug(script) => !READERS.iter().any(|program| script.starts_with(program)),
            Self::Salvage(_) | Self::Chown | Self::Chmod(_) | Self::FsGroup => true,
            Self::Shell
            | Self::Template(_)
            | Self::Exec(_)
            | Self::Reload
            | Self::ReplaceNode
            | Self::SharePassword
            | Self::Rollout => false,
        }
    }
}

/// The member that a finding is about.
pub(super) struct Troubled<'s, 'a> {
    pub(super) set: &'s SetContext<'a>,
    pub(super) ordinal: &'s OrdinalContext<'a>,
    pub(super) engine: &'s str,
    pub(super) topology: &'s Topology,
    /// See [`crate::model::Finding::reported`].
    pub(super) reported: &'s str,
}

impl<'a> Troubled<'_, 'a> {
    /// `None` if the cure does not apply to this member.
    pub(super) fn command(&self, cure: &Cure) -> Option<Command> {
        let pod = &self.ordinal.name;
        let set = self.set.workload.name();
        let debug = |copy, command| {
            self.set.plugin(Request::Debug {
                pod: pod.clone(),
                image: None,
                copy,
                command,
            })
        };
        match cure {
            Cure::Exec(name) => {
                let repair = engines::by_name(self.engine)?.named_repair(name, &[])?;
                Some(Call::Line(repair.line(pod, &self.set.namespace())).into())
            }
            Cure::Reload => {
                // Only a primary that responds can be dumped and restored.
                self.topology.primaries().next()?;
                reload::onto_claim(self.set, self.server()?)
            }
            Cure::ReplaceNode => {
                let namespace = self.set.namespace();
                let via = self.topology.serving().find(|other| other.pod != *pod)?;
                let remove = engines::REMOVE_NODE.call(&[self.former_node()?]).ok()?;
                let repair = engines::REPAIR_NODE.without_arguments();
                let line = remove
                    .line(&via.pod, &namespace)
                    .and(kubectl(
                        "stateful status {} --wait -n {}",
                        &[&set, &namespace],
                    ))
                    .and(repair.line(pod, &namespace));
                Some(Call::Line(line).into())
            }
            Cure::SharePassword => {
                let namespace = self.set.namespace();
                let master = self.topology.primaries().exactly_one().ok()?;
                let accept = engines::ACCEPT_PASSWORD.call(&[pod.as_str()]).ok()?;
                Some(Call::Line(accept.line(&master.pod, &namespace)).into())
            }
            // Clients can write into the log of a server that responds.
            _ if self.topology.has_role(pod) => None,
            Cure::Shell => Some(debug(true, Vec::new())),
            Cure::Debug(script) => Some(debug(false, self.argv(script)?)),
            Cure::Salvage(script) => {
                let mut members = self.topology.members.iter();
                if members.any(|member| member.role.value().is_some()) {
                    return None;
                }
                Some(debug(true, self.argv(script)?))
            }
            Cure::FsGroup => self.set_fs_group(),
            Cure::Template(cure) => self.edit_template(*cure),
            Cure::Chown => self.chown(),
            Cure::Chmod(script) => {
                if !self.may_change_template() || self.must_own_volume() {
                    return None;
                }
                let keep = self.set.change(Change::KeepFileModes(set));
                Some(
                    [keep, debug(false, self.argv(script)?)]
                        .into_iter()
                        .collect(),
                )
            }
            Cure::Rollout => {
                if !revisions::is_outdated(self.set, self.ordinal) {
                    return None;
                }
                Some(self.set.plugin(Request::Rollout {
                    set,
                    revision: None,
                }))
            }
        }
    }

    /// The ID of the node that this member may have been: the only one without a pod, or the one at
    /// its address. With another member down, it could be that one's.
    pub(super) fn former_node(&self) -> Option<&str> {
        let mut others = self.set.desired_ordinals();
        if !others.all(|one| one.name == self.ordinal.name || self.topology.has_role(&one.name)) {
            return None;
        }
        let at_own_address = self
            .topology
            .member(&self.ordinal.name)
            .filter(|member| member.role.value().is_none())
            .and_then(|member| member.name.as_ref());
        let ids = self.topology.member_ids.values().chain(at_own_address);
        ids.exactly_one().ok().map(String::as_str)
    }

    /// The controller would restart members that work, and an owner would revert the change.
    pub(super) fn may_change_template(&self) -> bool {
        !self.set.pods().any(Pod::is_ready)
            && self
                .topology
                .members
                .iter()
                .all(|member| member.role.value().is_none())
            && owners::of(self.set.workload).is_none_or(|owner| !owner.reverts)
    }

    /// Whether PostgreSQL has its data at the top of the volume. fsGroup gives that directory
    /// neither the owner nor the mode that the server demands.
    fn must_own_volume(&self) -> bool {
        let Some(server) = self.server() else {
            return false;
        };
        let directory = server
            .data_directory
            .as_deref()
            .unwrap_or("/var/lib/postgresql/data");
        self.data_format() == Some(DataFormat::Postgres)
            && self.mount() == Some(directory)
            && !server.sub_paths.contains_key(directory)
    }

    fn set_fs_group(&self) -> Option<Command> {
        let set = self.set.workload;
        let volume = self.ordinal.claims.first()?.volume;
        let is_ignored = volume.is_some_and(|volume| volume.source == "hostPath");
        if set.template.fs_group.is_some()
            || is_ignored
            || self.must_own_volume()
            || !self.may_change_template()
        {
            return None;
        }
        Some(self.set.change(Change::SetFsGroup {
            set: set.name(),
            // Root needs no group, and the user of an image is unknown.
            group: self.user().filter(|user| *user != 0)?,
        }))
    }

    /// `adopt` takes the new owner from the template, and needs all data on one PVC.
    fn chown(&self) -> Option<Command> {
        let [pvc] = &self.ordinal.claims[..] else {
            return None;
        };
        if self.data_format().is_none() || matches!(self.user(), None | Some(0)) {
            return None;
        }
        Some(self.set.plugin(Request::Adopt {
            pod: self.ordinal.name.clone(),
            from: VolumeSource::Claim(pvc.name.clone()),
            from_namespace: None,
            chown: true,
        }))
    }

    fn data_format(&self) -> Option<DataFormat> {
        engines::by_name(self.engine)?.data_format
    }

    /// The user of the server, unless its image chooses it.
    fn user(&self) -> Option<i64> {
        self.server()?
            .run_as_user
            .or(self.set.workload.template.run_as_user)
    }

    /// `None` if a word of the script has no value.
    fn argv(&self, script: &str) -> Option<Vec<String>> {
        let mut script = script.to_owned();
        for (word, value) in [
            ("{mount}", self.mount().map(str::to_owned)),
            ("{data}", self.data_directory()),
            ("{limit}", required_limit(self.reported)),
        ] {
            if script.contains(word) {
                script = script.replace(word, &value?);
            }
        }

        if script.contains(['$', '*', '&', '|', '>', ';']) {
            return Some(vec!["sh".to_owned(), "-c".to_owned(), script]);
        }
        Some(script.split(' ').map(str::to_owned).collect())
    }

    pub(super) fn server(&self) -> Option<&'a ContainerSpec> {
        let engine = engines::by_name(self.engine)?;
        engines::server(engine, self.set.workload, self.ordinal.pod?)
    }

    /// The path of the server's PVC, if there is only one.
    fn mount(&self) -> Option<&'a str> {
        let claims = &self.ordinal.pod?.claims;
        let mut mounts = self
            .server()?
            .mounts
            .iter()
            .filter(|(volume, _)| claims.iter().any(|(name, _)| name == volume));
        let (_, path) = mounts.next()?;
        (mounts.next().is_none() && is_plain_path(path)).then_some(path.as_str())
    }

    fn data_directory(&self) -> Option<String> {
        if let Some(path) = &self.server()?.data_directory {
            return is_plain_path(path).then(|| path.clone());
        }
        let mount = self.mount()?;
        Some(match mount {
            "/bitnami/mariadb" | "/bitnami/mysql" => format!("{mount}/data"),
            "/bitnami/mongodb" => format!("{mount}/data/db"),
            _ => mount.to_owned(),
        })
    }
}

/// Whether a path needs no quoting in a shell.
pub(super) fn is_plain_path(path: &str) -> bool {
    path.strip_prefix('/').is_some_and(is_plain)
}

/// Reads "NAME = 100 is a lower setting than on the primary server, where its value was 200".
fn required_limit(reported: &str) -> Option<String> {
    let name = STANDBY_LIMITS
        .into_iter()
        .find(|name| reported.contains(name))?;
    let (_, rest) = reported.split_once("its value was ")?;
    let digits = rest.split(|letter: char| !letter.is_ascii_digit()).next()?;
    let value: u32 = digits.parse().ok()?;
    Some(format!("{name}={value}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_log_nor_a_path_adds_words_to_a_repair() {
        let limit = required_limit("max_wal_senders = 1 is lower (its value was 20;reboot)");
        assert_eq!(limit.as_deref(), Some("max_wal_senders=20"));
        assert_eq!(required_limit("fsync = 1, its value was 0"), None);
        assert!(is_plain_path("/var/lib/mysql"));
        assert!(!is_plain_path("/data /etc") && !is_plain_path("/$(reboot)"));
    }
}
