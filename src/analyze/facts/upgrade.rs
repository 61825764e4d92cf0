//! Whether the server of another pod template can open the data. `diff`, `rollout` and `status`
//! share this judgement.

use crate::engine_api::upgrade::is_same_image;
use crate::engine_api::{Compatibility, Engine};
use crate::engines;
use crate::model::{ContainerSpec, Pod, Topology, Workload};
use crate::phrase::name_or_quote;

/// The servers that are known to open the data of a StatefulSet.
pub struct Servers<'a> {
    engine: &'a Engine,
    /// Each with its user, unless its image chooses that.
    working: Vec<(&'a ContainerSpec, Option<i64>)>,
    /// The version that they report.
    version: Option<&'a str>,
}

impl<'a> Servers<'a> {
    /// Those of the pods that work.
    pub fn running(
        engine: &'a Engine,
        set: &Workload,
        pods: &[&'a Pod],
        topology: &'a Topology,
    ) -> Self {
        let working = working_pods(pods, topology).filter_map(|pod| {
            let server = engines::server(engine, set, pod)?;
            Some((server, server.run_as_user.or(pod.run_as_user)))
        });
        Self {
            engine,
            working: working.collect(),
            version: topology.version.value().map(String::as_str),
        }
    }

    /// Assumes the server of the template if no pod works.
    pub fn or_template(mut self, set: &'a Workload) -> Self {
        if self.working.is_empty() {
            let server = engines::template_server(self.engine, set);
            self.working
                .extend(server.map(|server| (server, user_of(set, server))));
        }
        self
    }

    /// The container of one of them.
    pub fn first(&self) -> Option<&'a ContainerSpec> {
        self.working.first().map(|(server, _)| *server)
    }

    /// Judges the start of another image.
    pub fn with_image(&self, image: &str) -> Compatibility {
        let mut working = self.working.iter();
        if working.any(|(server, _)| is_same_image(&server.image, image)) {
            return Compatibility::Compatible;
        }
        match self.first() {
            Some(server) => self
                .engine
                .upgrades
                .judge(&server.image, self.version, image),
            None => Compatibility::Unknown("no member works, so its version is unknown".into()),
        }
    }

    /// Judges the user of the server in a template.
    pub fn with_user_of(&self, set: &Workload) -> Compatibility {
        let Some((server, (_, owner))) =
            engines::template_server(self.engine, set).zip(self.working.first())
        else {
            return Compatibility::Compatible;
        };
        // The entrypoint of an image that starts as root takes the files itself.
        let Some(user) = user_of(set, server).filter(|user| *user != 0) else {
            return Compatibility::Compatible;
        };
        let has_claim = server
            .mounts
            .iter()
            .any(|(name, _)| set.has_claim_for(name));
        let is_in_group = set.template.fs_group.is_some() && !self.engine.upgrades.must_own_files;
        if !has_claim || is_in_group || self.working.iter().any(|(_, own)| *own == Some(user)) {
            return Compatibility::Compatible;
        }

        match (
            owner.filter(|owner| *owner != 0),
            set.init_writers(&server.name).first(),
        ) {
            (None, _) => Compatibility::Unknown(format!(
                "the server runs as user {user}, and the image has chosen the owner of the files"
            )),
            (Some(owner), Some(_)) => Compatibility::Unknown(format!(
                "the server runs as user {user}, and the files belong to {owner}, unless an init \
                 container changes that"
            )),
            (Some(owner), None) => Compatibility::Incompatible(format!(
                "the server runs as user {user}, and the files belong to {owner}"
            )),
        }
    }

    /// Why the server of a template does not start with the data, as a sentence.
    pub fn obstacle(&self, set: &Workload) -> Option<String> {
        let image = &engines::template_server(self.engine, set)?.image;
        self.obstacle_of_image(image)
            .or_else(|| match self.with_user_of(set) {
                Compatibility::Incompatible(why) => Some(why),
                Compatibility::Compatible | Compatibility::OneWay | Compatibility::Unknown(_) => {
                    None
                }
            })
    }

    /// Like [`Self::obstacle`], for an image alone.
    pub fn obstacle_of_image(&self, image: &str) -> Option<String> {
        let Compatibility::Incompatible(why) = self.with_image(image) else {
            return None;
        };
        Some(format!(
            "{} cannot open the data: {why}",
            short_image(image)
        ))
    }
}

/// Without a readiness probe, a server that crashes is ready for a moment at each start.
pub fn working_pods<'p>(pods: &[&'p Pod], topology: &Topology) -> impl Iterator<Item = &'p Pod> {
    let responds = |pod: &Pod| topology.has_role(&pod.name());
    let is_queried = pods.iter().any(|pod| responds(pod));
    let works = move |pod: &&Pod| {
        if is_queried {
            responds(pod)
        } else {
            pod.is_ready()
        }
    };
    pods.iter().copied().filter(works)
}

/// The name and the tag of an image.
pub fn short_image(image: &str) -> String {
    let path = image.split('@').next().unwrap_or_default();
    name_or_quote(path.rsplit('/').next().unwrap_or_default())
}

fn user_of(set: &Workload, server: &ContainerSpec) -> Option<i64> {
    server.run_as_user.or(set.template.run_as_user)
}
