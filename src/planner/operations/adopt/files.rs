//! Decides from the reports of the helper pods whether the server would start with the data.

use std::cmp::Ordering;
use std::path::Path;

use itertools::Itertools;

use super::{Planning, Source, member};
use crate::engine_api::data_directory::{
    DataDirectory, DataFormat, SET_ASIDE, Trait, VolumeContent, parse_path,
};
use crate::model::{Objection, Rule, mount_containing};
use crate::phrase::{bytes, duration, few};

/// The data to adopt, and the changes that it needs.
pub(super) struct Files<'c> {
    pub(super) data: &'c DataDirectory,
    /// The place on the volume where the server reads its data.
    pub(super) place: String,
    pub(super) new_owner: Option<u32>,
    pub(super) objections: Vec<Objection>,
}

impl Planning<'_> {
    /// "PostgreSQL 17, 39Mi, last write 2h ago, in /pgdata".
    pub(super) fn describe(&self, data: &DataDirectory) -> String {
        let version = match &data.version {
            Some(version) => format!(" {version}"),
            None if data.format == DataFormat::Files => String::new(),
            None => " (version unknown)".to_owned(),
        };
        let age = self
            .situation
            .snapshot
            .taken_at
            .duration_since(data.written);
        format!(
            "{}{version}, {}, last write {} ago, in {}",
            data.format.title(),
            bytes(data.bytes),
            duration(age.as_secs().max(0)),
            data.path
        )
    }

    /// `current` is the content of the member's volume, if it was read.
    pub(super) fn files<'c>(
        &self,
        source: &'c VolumeContent,
        current: Option<&VolumeContent>,
    ) -> Result<Files<'c>, Objection> {
        let Some(place) = self.place_of_redis(current).or_else(|| self.place(source)) else {
            return Err(Rule::NoData.permanent(format!(
                "the data directory of {} is at no known place on pvc/{}",
                self.request.member, self.claim.meta.name
            )));
        };
        let data = self.choose(source, &place)?;
        let mut objections = Vec::from_iter(self.check_version(data, source));
        objections.extend(check_traits(
            data,
            self.server_traits(data, current, &place),
        ));
        objections.extend(self.check_other_volumes(data, source));

        // PostgreSQL must also own the directory. An image that starts as root sets the owner.
        let user = source.server_user;
        let mut owner = data.owner;
        if owner == user && place == "/" && data.format == DataFormat::Postgres {
            owner = source.owner;
        }
        let mut new_owner = None;
        if user != 0 && owner != user {
            if source.was_root {
                new_owner = Some(user);
            } else {
                let reason =
                    format!("the data belongs to user {owner}, and the server runs as {user}");
                objections.push(Rule::DataFiles.permanent(reason).fix(self.owner_fix(owner)));
            }
        }

        if matches!(self.source, Source::Own) && data.path == place && (user == 0 || owner == user)
        {
            return Err(Rule::NoData.permanent(format!(
                "{} uses the data in {place} already",
                self.request.member
            )));
        }
        Ok(Files {
            data,
            place,
            new_owner,
            objections,
        })
    }

    /// The traits of the files that this server writes, and therefore reads; `None` if unknown.
    fn server_traits<'c>(
        &self,
        data: &'c DataDirectory,
        current: Option<&'c VolumeContent>,
        place: &str,
    ) -> Option<&'c [Trait]> {
        if let Some(content) = current {
            if let Some(own) = content.at(place) {
                return Some(&own.traits);
            }

            // Without an append-only file, Redis has no file until it first saves.
            if self.pod.is_ready() {
                return Some(&[]);
            }
        }

        // A volume that this PVC had before was written by the same installation.
        if self.was_own && !matches!(self.source, Source::Own) {
            return Some(&data.traits);
        }
        None
    }

    /// No probe reports the directory of Redis, but the files of a working server show it.
    fn place_of_redis(&self, current: Option<&VolumeContent>) -> Option<String> {
        if self.format != DataFormat::Redis
            || !self.pod.is_ready()
            || matches!(self.source, Source::Own)
        {
            return None;
        }
        match &current?.directories[..] {
            [only] => Some(only.path.clone()),
            _ => None,
        }
    }

    /// A log or a tablespace on a PVC that is not replaced belongs to the replaced data. The server
    /// would mix both, which no undo repairs.
    fn check_other_volumes(
        &self,
        data: &DataDirectory,
        content: &VolumeContent,
    ) -> Option<Objection> {
        let others = self.other_volumes();
        let container = self.situation.server_template(&self.request.member)?;
        let mut mounts = container.mounts.clone();
        mounts.retain(|(volume, _)| others.contains(&volume.as_str()));
        if mounts.is_empty() || matches!(self.source, Source::Own) {
            return None;
        }

        // PostgreSQL and Redis reach all their files through the data directory.
        let directory = self.server_directory(content);
        let is_complete = matches!(self.format, DataFormat::Postgres | DataFormat::Redis)
            && !data.traits.contains(&Trait::Linked)
            && !mounts
                .iter()
                .any(|(_, path)| Path::new(path).starts_with(&directory));
        if is_complete {
            return None;
        }
        Some(Rule::OtherVolumes.permanent(format!(
            "the server may have logs or tables on {}, which is not replaced",
            few(&others)
        )))
    }

    /// The data directory of the next pod, in its container.
    fn server_directory(&self, content: &VolumeContent) -> String {
        member::data_directory(self.situation, &self.request.member)
            .and_then(parse_path)
            .unwrap_or_else(|| content.server_directory.clone())
    }

    /// The same directory, from the top of its volume.
    fn place(&self, content: &VolumeContent) -> Option<String> {
        if self.format == DataFormat::Files {
            return Some("/".to_owned());
        }
        let container = self.situation.server_template(&self.request.member)?;
        let mounts = container
            .mounts
            .iter()
            .filter(|(volume, _)| volume == self.mount);
        let directory = self.server_directory(content);

        let (_, mount) = mount_containing(mounts, &directory)?;
        let sub_path = container.sub_paths.get(mount).map_or("", String::as_str);
        let rest = Path::new(&directory).strip_prefix(mount).ok()?.to_str()?;
        parse_path(&format!("/{sub_path}/{rest}"))
    }

    fn choose<'c>(
        &self,
        content: &'c VolumeContent,
        place: &str,
    ) -> Result<&'c DataDirectory, Objection> {
        let source = &self.request.source;
        let chosen = self.request.directory.as_deref();
        if let Some(data) = chosen.and_then(|path| content.at(path)) {
            return Ok(data);
        }
        if let Some(owner) = content.closed_by {
            let reason = format!(
                "{source} has a directory of user {owner}, which user {} cannot read",
                content.server_user
            );
            return Err(Rule::NoData.permanent(reason).fix(self.owner_fix(owner)));
        }

        let mut candidates: Vec<&DataDirectory> = content.directories.iter().collect();
        candidates.retain(|data| !data.path.starts_with(SET_ASIDE));
        if matches!(self.source, Source::Own) && candidates.len() > 1 {
            candidates.retain(|data| data.path != place);
        }
        match candidates[..] {
            [] if self.format == DataFormat::Files => {
                Err(Rule::NoData.permanent(format!("{source} has no files")))
            }
            [] => Err(Rule::NoData.permanent(format!("{source} has no database"))),
            [only] if chosen.is_none() => Ok(only),
            _ => {
                let all = candidates
                    .iter()
                    .map(|data| self.describe(data))
                    .join("; and ");
                let objection = Rule::NoData.permanent(format!("{source} has {all}"));
                Err(objection.fix("name the path of the data with --directory"))
            }
        }
    }

    fn owner_fix(&self, owner: u32) -> String {
        // Without `runAsUser`, a pod that runs as root cannot find the user of the image.
        if self.request.may_chown {
            return "set runAsUser in the pod template".to_owned();
        }
        format!("set runAsUser to {owner} in the pod template, or pass --chown")
    }

    fn check_version(&self, data: &DataDirectory, content: &VolumeContent) -> Option<Objection> {
        let format = self.format;
        let found = format!("{} has {}", self.request.source, self.describe(data));
        if data.format != format {
            return Some(
                Rule::NoData.permanent(format!("{found}, and the server is {}", format.title())),
            );
        }

        // The plan names a version that is unknown.
        let version = data.version.as_ref()?;
        let server = content.server_version.as_ref()?;
        let reason = format!("{found}, and the server has version {server}");
        let objection = match (format, format.series(version).cmp(format.series(server))) {
            (_, Ordering::Equal) | (DataFormat::Redis, Ordering::Less) | (DataFormat::Files, _) => {
                return None;
            }
            (DataFormat::Redis, Ordering::Greater) => Rule::DataFiles.permanent(reason),
            (DataFormat::Mysql | DataFormat::Mariadb, Ordering::Less) => Rule::DataFiles.permanent(
                format!("{reason}, whose upgrade of the files cannot be undone"),
            ),
            (DataFormat::Postgres, _) | (_, Ordering::Greater) => Rule::NoData.permanent(reason),
        };
        Some(objection.fix(format!(
            "give the StatefulSet an image of version {version}"
        )))
    }
}

fn check_traits(data: &DataDirectory, of_server: Option<&[Trait]>) -> Vec<Objection> {
    let has = |wanted: Trait| data.traits.contains(&wanted);
    let server_has = |wanted: Trait| of_server.map(|traits| traits.contains(&wanted));
    let mut found = Vec::new();
    if has(Trait::Replica) {
        // The data of a replica may be the last copy. Only Redis would discard it.
        let rule = if data.format == DataFormat::Redis {
            Rule::Overwritten
        } else {
            Rule::ReplicaData
        };
        let objection =
            rule.permanent("the data is that of a replica, and names its former primary");
        found.push(objection.fix("adopt the volume of that primary"));
    }
    if has(Trait::Clustered) {
        found.push(
            Rule::HostNames.permanent("the data is that of a node of Galera or Redis Cluster"),
        );
    }
    if has(Trait::Linked) {
        found.push(
            Rule::DataFiles
                .permanent("its WAL or a tablespace is a link, perhaps to another volume"),
        );
    }
    if has(Trait::Unconfigured) && server_has(Trait::Unconfigured) == Some(false) {
        found.push(
            Rule::DataFiles
                .permanent("the data has no postgresql.conf, so the pod template must supply one"),
        );
    }

    if data.format == DataFormat::Redis {
        let appends = server_has(Trait::Aof);
        if !has(Trait::Aof) && appends != Some(false) {
            found.push(Rule::EmptyPrimary.permanent(
                "the data has no append-only file: with appendonly yes, the server starts empty",
            ));
        }
        if has(Trait::Aof) && appends != Some(true) {
            found.push(Rule::EmptyPrimary.permanent(
                "the data is in an append-only file, which the server reads only with appendonly \
                 yes",
            ));
        }
    }
    found
}
