//! Data outside StatefulSets: databases in Deployments, and volumes without a member.

use std::collections::HashSet;

use serde::Serialize;

use super::NodeIndex;
use super::ephemeral::has_database_image;
use super::index::in_namespace;
use super::kept::KeptVolumes;
use crate::analyze::members_on;
use crate::model::{
    Claim, ClaimName, ContainerSpec, Deployment, HELPER_LABEL, KEEPER_LABEL, NodeName,
    RETAINED_LABEL, Snapshot, Volume,
};
use crate::phrase::{CommandLine, Flags, Text, kubectl, text};

/// What this program does for a database in a Deployment.
pub(crate) const WAY_OUT: &str = "no command changes a Deployment; its volume can be moved while \
    it is stopped, or given to a StatefulSet: docs/commands/adopt.md, \
    \"From a Deployment to a StatefulSet\"";

/// A Deployment whose database server mounts a PVC.
pub(crate) struct DeployedDatabase<'a> {
    pub(crate) deployment: &'a Deployment,
    pub(crate) container: &'a ContainerSpec,
    pub(crate) claim: &'a ClaimName,
    risk: Option<SecondServer>,
}

/// A database in a Deployment. Its server is not queried.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DeploymentReport {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pvc: String,
    /// Whether a second server runs on its files, now or during an update. `--check` then fails.
    pub(crate) at_risk: bool,
    /// For people; it has the command that ends the risk.
    pub(crate) message: String,
}

/// When a Deployment runs a second server on its PVC.
#[derive(Clone, Copy)]
enum SecondServer {
    Always,
    /// Also with `maxSurge: 0`, because a rolling update does not wait for terminating pods.
    DuringUpdates,
}

/// The container with the database server of a Deployment, and its PVC.
pub(crate) fn server_of(deployment: &Deployment) -> Option<(&ContainerSpec, &ClaimName)> {
    // Backups and clients use the same images, with a command and without a port.
    let container = deployment.containers.iter().find(|container| {
        has_database_image(container)
            && (container.uses_image_entrypoint || !container.ports.is_empty())
    })?;
    let is_mounted = |volume: &String| container.mounts.iter().any(|(name, _)| name == volume);
    let (_, claim) = deployment
        .claims
        .iter()
        .find(|(volume, _)| is_mounted(volume))?;
    Some((container, claim))
}

impl<'a> DeployedDatabase<'a> {
    fn of(snapshot: &Snapshot, deployment: &'a Deployment) -> Option<Self> {
        let (container, claim) = server_of(deployment)?;
        let namespace = deployment.meta.namespace.as_str();
        let is_exclusive = in_namespace(&snapshot.claims, namespace, |found| &found.meta)
            .iter()
            .any(|found| found.meta.name == claim.0 && found.access_modes == ["ReadWriteOncePod"]);
        let risk = match deployment.replicas {
            0 => return None,
            2.. if !is_exclusive => Some(SecondServer::Always),
            1 if !is_exclusive && !deployment.is_recreated => Some(SecondServer::DuringUpdates),
            _ => None,
        };
        Some(Self {
            deployment,
            container,
            claim,
            risk,
        })
    }

    pub(crate) fn report(&self, flags: &Flags) -> DeploymentReport {
        DeploymentReport {
            namespace: self.deployment.meta.namespace.to_string(),
            name: self.deployment.meta.name.clone(),
            pvc: self.claim.to_string(),
            at_risk: self.risk.is_some(),
            message: self.describe().render(flags),
        }
    }

    /// Whether a user means it by a word: its name, perhaps with a kind, or that of its pod.
    pub(crate) fn is_called(&self, word: &str) -> bool {
        let name = word.rsplit('/').next().unwrap_or(word);
        let suffix = name.strip_prefix(self.deployment.meta.name.as_str());
        // The name of a pod ends with a hash of its template, and five random letters.
        suffix.is_some_and(|suffix| {
            suffix.is_empty() || suffix.starts_with('-') && suffix.split('-').count() == 3
        })
    }

    /// The answer to a command that was meant for it.
    pub(crate) fn answer(&self) -> Text {
        text!("{}; {WAY_OUT}", self.describe())
    }

    /// Names it, with its risk and what to do.
    pub(crate) fn describe(&self) -> Text {
        let name = &self.deployment.meta.name;
        let namespace = &self.deployment.meta.namespace;
        let runs = format!(
            "deployment/{name} in {namespace} runs {} on pvc/{}",
            self.container.image_base(),
            self.claim
        );
        match self.risk {
            None => text!("{runs}, and its server is not examined"),
            Some(SecondServer::Always) => text!(
                "{runs} in {} pods, which corrupt each other's files; stop the clients, dump each \
                 server, and then run {}",
                self.deployment.replicas,
                kubectl("scale deployment {} --replicas 1 -n {}", &[name, namespace])
            ),
            Some(SecondServer::DuringUpdates) => {
                let patch = concat!(
                    "patch deployment {} -n {} --type merge -p ",
                    r#"'{"spec":{"strategy":{"type":"Recreate","rollingUpdate":null}}}'"#
                );
                text!(
                    "{runs}, and its next update starts a second server there, which can corrupt \
                     the data; prevent that without a restart: {}",
                    kubectl(patch, &[name, namespace])
                )
            }
        }
    }
}

pub(crate) fn deployed_databases(snapshot: &Snapshot) -> Vec<DeployedDatabase<'_>> {
    let deployments = snapshot.deployments.iter().flatten();
    deployments
        .filter_map(|deployment| DeployedDatabase::of(snapshot, deployment))
        .collect()
}

/// The bound PVCs that no pod of the snapshot mounts, except those of this program.
pub(crate) fn claims_outside_sets(snapshot: &Snapshot) -> Vec<&Claim> {
    let mut mounted = HashSet::new();
    for pod in &snapshot.pods {
        for (_, claim) in &pod.claims {
            mounted.insert((&pod.meta.namespace, claim.as_str()));
        }
    }

    let mut found = Vec::new();
    for claim in &snapshot.claims {
        let meta = &claim.meta;
        let is_ours =
            meta.labels.contains_key(KEEPER_LABEL) || meta.labels.contains_key(HELPER_LABEL);
        if claim.phase == "Bound"
            && !is_ours
            && !mounted.contains(&(&meta.namespace, meta.name.as_str()))
        {
            found.push(claim);
        }
    }
    found
}

/// The local volumes of a node in all namespaces, except those that a migration has replaced.
pub(crate) fn volumes_on<'a>(snapshot: &'a Snapshot, node: &NodeName) -> Vec<&'a Volume> {
    let nodes = NodeIndex::new(snapshot);
    let kept = KeptVolumes {
        snapshot,
        nodes: &nodes,
    };
    let mut found = Vec::new();
    for volume in &snapshot.volumes {
        if nodes.reach(volume).node() != Some(node.as_str()) {
            continue;
        }
        let is_replaced = volume.meta.labels.contains_key(RETAINED_LABEL)
            && volume.is_unused()
            && !kept.data(volume).may_be_only_copy();
        if !is_replaced {
            found.push(volume);
        }
    }
    found
}

/// The PVCs whose data would be lost with a node, even after all its members were migrated.
pub(crate) fn claims_left_on<'a>(snapshot: &'a Snapshot, node: &NodeName) -> Vec<&'a Claim> {
    let mut migrated = HashSet::new();
    for (set, pod) in members_on(snapshot, node) {
        for (claim, _) in snapshot.volumes_of(set, &pod.name()) {
            migrated.insert(&claim.meta.uid);
        }
    }

    let mut found = Vec::new();
    for volume in volumes_on(snapshot, node) {
        let claims = match &volume.claim {
            Some(holder) => {
                in_namespace(&snapshot.claims, holder.namespace.as_str(), |one| &one.meta)
            }
            None => &snapshot.claims,
        };
        for claim in claims {
            // The PVC of a generic ephemeral volume ends with its pod.
            let is_ephemeral = claim
                .meta
                .controller()
                .is_some_and(|owner| owner.kind == "Pod");
            if claim.phase == "Bound"
                && volume.belongs_to(claim)
                && !is_ephemeral
                && !migrated.contains(&claim.meta.uid)
            {
                found.push(claim);
            }
        }
    }
    found
}

/// For each Deployment with volumes that are pinned to a node, the commands that move them.
pub(crate) fn moves_off(snapshot: &Snapshot, node: &NodeName) -> Vec<Text> {
    let left = claims_left_on(snapshot, node);
    let mut advice = Vec::new();
    for deployment in snapshot.deployments.iter().flatten() {
        let own = left.iter().filter(|claim| deployment.mounts(claim));
        let moves: Vec<CommandLine> = own.map(|claim| move_command(claim)).collect();
        if let Some(commands) = deployment.while_stopped(&moves) {
            advice.push(text!(
                "move the data of deployment/{}, which is down meanwhile: {}",
                deployment.meta.name,
                commands
            ));
        }
    }
    advice
}

pub(crate) fn move_command(claim: &Claim) -> CommandLine {
    let meta = &claim.meta;
    kubectl(
        "stateful migrate pvc/{} -n {}",
        &[&meta.name, &meta.namespace],
    )
}
