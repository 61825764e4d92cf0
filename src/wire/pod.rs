//! Pods and their containers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::meta::{Condition, ObjectMeta};
use super::scalar::{Quantity, Time, amounts};
use super::scheduling::{Affinity, Spread, Toleration, scheduling_rules};
use super::{Ignored, Object, convert_all, exact};
use crate::model::{
    self, Amounts, EphemeralKind, EphemeralVolume, Lifetime, Phase, Resource, Snapshot,
};
use crate::phrase::name_or_quote;

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Pod {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ObjectMeta>,
    #[prost(message, optional, tag = "2")]
    spec: Option<PodSpec>,
    #[prost(message, optional, tag = "3")]
    status: Option<PodStatus>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct PodSpec {
    #[prost(message, repeated, tag = "1")]
    volumes: Vec<Volume>,
    #[prost(message, repeated, tag = "2")]
    containers: Vec<Container>,
    #[prost(int64, optional, tag = "4")]
    termination_grace_period_seconds: Option<i64>,
    #[prost(btree_map = "string, string", tag = "7")]
    node_selector: BTreeMap<String, String>,
    #[prost(string, tag = "10")]
    node_name: String,
    #[prost(message, optional, tag = "14")]
    security_context: Option<PodSecurityContext>,
    #[prost(message, optional, tag = "18")]
    affinity: Option<Affinity>,
    #[prost(message, repeated, tag = "20")]
    init_containers: Vec<InitContainer>,
    #[prost(message, repeated, tag = "22")]
    tolerations: Vec<Toleration>,
    #[prost(message, repeated, tag = "33")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    topology_spread_constraints: Vec<Spread>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Volume {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, optional, tag = "2")]
    #[serde(flatten)]
    source: Option<VolumeSource>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct VolumeSource {
    #[prost(message, optional, tag = "1")]
    host_path: Option<Ignored>,
    #[prost(message, optional, tag = "2")]
    empty_dir: Option<Ignored>,
    #[prost(message, optional, tag = "10")]
    persistent_volume_claim: Option<ClaimSource>,
    #[prost(message, optional, tag = "29")]
    ephemeral: Option<Ignored>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct ClaimSource {
    #[prost(string, tag = "1")]
    claim_name: String,
    #[prost(bool, tag = "2")]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    read_only: bool,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Container {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    image: String,
    #[prost(string, repeated, tag = "3")]
    command: Vec<String>,
    #[prost(string, repeated, tag = "4")]
    args: Vec<String>,
    #[prost(message, repeated, tag = "6")]
    ports: Vec<Port>,
    #[prost(message, repeated, tag = "7")]
    env: Vec<EnvName>,
    #[prost(message, optional, tag = "8")]
    resources: Option<Resources>,
    #[prost(message, repeated, tag = "9")]
    volume_mounts: Vec<Mount>,
    #[prost(message, optional, tag = "10")]
    liveness_probe: Option<ProbeTiming>,
    #[prost(message, optional, tag = "11")]
    readiness_probe: Option<Probe>,
    #[prost(message, optional, tag = "15")]
    security_context: Option<SecurityContext>,
    #[prost(message, repeated, tag = "19")]
    env_from: Vec<Ignored>,
    #[prost(message, optional, tag = "22")]
    startup_probe: Option<ProbeTiming>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct ProbeTiming {
    #[prost(int32, tag = "2")]
    initial_delay_seconds: i32,
    #[prost(int32, tag = "6")]
    failure_threshold: i32,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct PodSecurityContext {
    #[prost(int64, optional, tag = "2")]
    run_as_user: Option<i64>,
    #[prost(int64, optional, tag = "5")]
    fs_group: Option<i64>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct SecurityContext {
    #[prost(int64, optional, tag = "4")]
    run_as_user: Option<i64>,
    #[prost(bool, optional, tag = "6")]
    #[serde(skip_serializing_if = "Option::is_none")]
    read_only_root_filesystem: Option<bool>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Resources {
    #[prost(btree_map = "string, message", tag = "1")]
    limits: BTreeMap<String, Quantity>,
    #[prost(btree_map = "string, message", tag = "2")]
    requests: BTreeMap<String, Quantity>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Probe {
    #[prost(message, optional, tag = "1")]
    #[serde(flatten)]
    handler: Option<ProbeHandler>,
    #[prost(int32, tag = "2")]
    initial_delay_seconds: i32,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default)]
struct ProbeHandler {
    #[prost(message, optional, tag = "1")]
    exec: Option<ExecAction>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default)]
struct ExecAction {
    #[prost(string, repeated, tag = "1")]
    command: Vec<String>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct InitContainer {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    image: String,
    #[prost(message, optional, tag = "8")]
    resources: Option<Resources>,
    #[prost(message, repeated, tag = "9")]
    volume_mounts: Vec<Mount>,
    #[prost(string, tag = "24")]
    restart_policy: String,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Port {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(int32, tag = "3")]
    container_port: i32,
}

/// An environment variable. Its value may be a password: it is never written, and only that of
/// `PGDATA` is kept.
#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct EnvName {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    #[serde(skip_serializing)]
    value: String,
    #[prost(message, optional, tag = "3")]
    #[serde(skip_serializing_if = "Option::is_none")]
    value_from: Option<EnvSource>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct EnvSource {
    #[prost(message, optional, tag = "3")]
    #[serde(skip_serializing_if = "Option::is_none")]
    config_map_key_ref: Option<Ignored>,
}

impl EnvName {
    fn is_from_config_map(&self) -> bool {
        self.value_from
            .as_ref()
            .is_some_and(|source| source.config_map_key_ref.is_some())
    }
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Mount {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(bool, tag = "2")]
    read_only: bool,
    #[prost(string, tag = "3")]
    #[serde(rename = "mountPath")]
    path: String,
    #[prost(string, tag = "4")]
    #[serde(skip_serializing_if = "String::is_empty")]
    sub_path: String,
    #[prost(string, tag = "6")]
    #[serde(skip_serializing_if = "String::is_empty")]
    sub_path_expr: String,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct PodStatus {
    #[prost(string, tag = "1")]
    phase: String,
    #[prost(message, repeated, tag = "2")]
    conditions: Vec<Condition>,
    #[prost(string, tag = "3")]
    message: String,
    #[prost(string, tag = "4")]
    reason: String,
    #[prost(string, tag = "6")]
    #[serde(rename = "podIP")]
    pod_ip: String,
    #[prost(message, optional, tag = "7")]
    #[serde(skip_serializing_if = "Option::is_none")]
    start_time: Option<Time>,
    #[prost(message, repeated, tag = "8")]
    container_statuses: Vec<ContainerStatus>,
    #[prost(message, repeated, tag = "10")]
    init_container_statuses: Vec<ContainerStatus>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct ContainerStatus {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, optional, tag = "2")]
    state: Option<State>,
    #[prost(message, optional, tag = "3")]
    last_state: Option<State>,
    #[prost(bool, tag = "4")]
    ready: bool,
    #[prost(int32, tag = "5")]
    restart_count: i32,
    #[prost(bool, optional, tag = "9")]
    #[serde(skip_serializing_if = "Option::is_none")]
    started: Option<bool>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct State {
    #[prost(message, optional, tag = "1")]
    waiting: Option<Waiting>,
    #[prost(message, optional, tag = "2")]
    running: Option<Running>,
    #[prost(message, optional, tag = "3")]
    terminated: Option<Terminated>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Waiting {
    #[prost(string, tag = "1")]
    reason: String,
    #[prost(string, tag = "2")]
    message: String,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Running {
    #[prost(message, optional, tag = "1")]
    started_at: Option<Time>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Terminated {
    #[prost(int32, tag = "1")]
    exit_code: i32,
    #[prost(string, tag = "3")]
    reason: String,
    #[prost(string, tag = "4")]
    message: String,
    #[prost(message, optional, tag = "5")]
    started_at: Option<Time>,
    #[prost(message, optional, tag = "6")]
    finished_at: Option<Time>,
}

impl Object for Pod {
    type Api = k8s_openapi::api::core::v1::Pod;
    const RESOURCE: Resource = Resource::Pods;

    fn store(self, snapshot: &mut Snapshot) {
        snapshot.pods.push(self.into());
    }
}

impl From<Pod> for model::Pod {
    fn from(raw: Pod) -> Self {
        let metadata = raw.metadata.unwrap_or_default();
        let mut spec = raw.spec.unwrap_or_default();
        spec.mark_read_only_claims();
        let status = raw.status.unwrap_or_default();
        let read = |list: Vec<ContainerStatus>, init| {
            list.into_iter()
                .map(move |status| container_state(status, init))
        };
        Self {
            node: super::non_empty(spec.node_name).map(Into::into),
            phase: status.phase,
            started: status.start_time.and_then(Time::timestamp),
            reason: name_or_quote(status.reason),
            message: status.message.into(),
            conditions: exact(
                status
                    .conditions
                    .into_iter()
                    .filter(Condition::is_informative)
                    .map(Into::into),
            ),
            containers: convert_all(spec.containers),
            run_as_user: spec
                .security_context
                .and_then(|context| context.run_as_user),
            container_states: exact(
                read(status.init_container_statuses, true)
                    .chain(read(status.container_statuses, false)),
            ),
            ephemeral_volumes: exact(spec.volumes.iter().cloned().filter_map(ephemeral_volume)),
            claims: exact(spec.volumes.into_iter().filter_map(claim_of)),
            anti_affinity: spec.affinity.map_or_default(Affinity::into_anti_affinity),
            service_names: Vec::new(),
            service_ips: Vec::new(),
            deletion_grace_seconds: metadata.deletion_grace_period_seconds,
            ip: super::non_empty(status.pod_ip),
            meta: metadata.into(),
        }
    }
}

impl PodSpec {
    /// A volume with `persistentVolumeClaim.readOnly` makes all its mounts read-only.
    fn mark_read_only_claims(&mut self) {
        for volume in &self.volumes {
            let source = volume.source.as_ref();
            let claim = source.and_then(|source| source.persistent_volume_claim.as_ref());
            if claim.is_some_and(|claim| claim.read_only) {
                let mounts = self
                    .containers
                    .iter_mut()
                    .flat_map(|one| &mut one.volume_mounts);
                for mount in mounts.filter(|mount| mount.name == volume.name) {
                    mount.read_only = true;
                }
            }
        }
    }

    /// Its PVCs, each with the name of its volume.
    pub(super) fn claims(&self) -> Vec<(String, model::ClaimName)> {
        self.volumes.iter().cloned().filter_map(claim_of).collect()
    }
}

pub(super) fn claim_of(volume: Volume) -> Option<(String, model::ClaimName)> {
    Some((
        name_or_quote(volume.name),
        name_or_quote(volume.source?.persistent_volume_claim?.claim_name).into(),
    ))
}

fn container_state(raw: ContainerStatus, init: bool) -> model::ContainerState {
    let ended = |terminated: Terminated| model::End {
        exit_code: terminated.exit_code,
        reason: name_or_quote(terminated.reason),
        message: terminated.message.into(),
        started: terminated.started_at.and_then(Time::timestamp),
        at: terminated.finished_at.and_then(Time::timestamp),
    };
    let now = match raw.state.unwrap_or_default() {
        State {
            terminated: Some(end),
            ..
        } => Phase::Ended(ended(end)),
        State {
            running: Some(running),
            ..
        } => Phase::Running {
            since: running.started_at.and_then(Time::timestamp),
        },
        State {
            waiting: Some(waiting),
            ..
        } => Phase::Waiting {
            reason: name_or_quote(waiting.reason),
            message: waiting.message.into(),
        },
        State { .. } => Phase::Unknown,
    };
    model::ContainerState {
        name: name_or_quote(raw.name).into(),
        init,
        ready: raw.ready,
        is_starting: raw.started == Some(false),
        restarts: u32::try_from(raw.restart_count).unwrap_or_default(),
        now,
        last_end: raw.last_state.and_then(|state| state.terminated).map(ended),
    }
}

impl From<Container> for model::ContainerSpec {
    fn from(raw: Container) -> Self {
        // Start scripts of Galera have their option for the first start.
        let is_forcing = |word: &String| {
            word.contains("-force-new-cluster") || word.replace('_', "-") == "--wsrep-new-cluster"
        };
        let variable = raw
            .env
            .iter()
            .find(|variable| variable.name == "PGDATA")
            .map(|variable| variable.value.as_str());
        let words = || {
            raw.command
                .iter()
                .chain(&raw.args)
                .flat_map(|text| text.split_whitespace())
        };
        let option = |name: &str| {
            let separate = || words().skip_while(|word| *word != name).nth(1);
            let joined = words().find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
            Some(joined.or_else(separate)?.trim_matches(['"', '\'']))
        };
        let sub_path = |mount: &Mount| {
            Some((
                mount.path.clone(),
                super::non_empty(format!("{}{}", mount.sub_path, mount.sub_path_expr))?,
            ))
        };
        let probe = raw
            .readiness_probe
            .as_ref()
            .and_then(|probe| probe.handler.as_ref()?.exec.as_ref());
        let probe = probe.map_or_default(|exec| exec.command.join(" "));
        let startup_delay = raw
            .startup_probe
            .as_ref()
            .map(|probe| probe.initial_delay_seconds);
        let readiness_delay = raw
            .readiness_probe
            .as_ref()
            .map(|probe| probe.initial_delay_seconds);
        Self {
            readiness_delay_seconds: startup_delay
                .max(readiness_delay)
                .map_or(0, i32::unsigned_abs),
            is_ready_only_as_primary: probe.contains("role:master") && !probe.contains("slave"),
            data_directory: variable
                .or_else(|| option("--datadir"))
                .or_else(|| option("--data-dir"))
                .map(str::to_owned),
            filled_paths: (raw.command.iter().chain(&raw.args))
                .flat_map(|script| super::start_script::filled_paths(script))
                .collect(),
            has_read_only_root: (raw.security_context.as_ref())
                .is_some_and(|context| context.read_only_root_filesystem == Some(true)),
            wal_directory: option("--wal-dir").map(str::to_owned),
            has_outside_settings: !raw.env_from.is_empty()
                || raw.env.iter().any(EnvName::is_from_config_map),
            argument_count: raw.args.len(),
            omits_replication_login: super::redis_arguments::omit_replication_login(
                &words().collect::<Vec<_>>(),
            ),
            starts_sentinel: super::redis_arguments::start_only_sentinel(
                &words().collect::<Vec<_>>(),
            ),
            client_options: ["listen-client-urls", "cert-file", "key-file"]
                .into_iter()
                .filter_map(|name| {
                    Some((name.to_owned(), option(&format!("--{name}"))?.to_owned()))
                })
                .collect(),
            peer_options: words()
                .filter_map(|word| word.strip_prefix("--peer-"))
                .map(str::to_owned)
                .collect(),
            read_only_paths: raw
                .volume_mounts
                .iter()
                .filter(|mount| mount.read_only)
                .map(|mount| mount.path.clone())
                .collect(),
            sub_paths: raw.volume_mounts.iter().filter_map(sub_path).collect(),
            forces_new_cluster: raw.command.iter().chain(&raw.args).any(is_forcing)
                || raw
                    .env
                    .iter()
                    .any(|variable| variable.name.ends_with("_NEW_CLUSTER")),
            requests: raw
                .resources
                .as_ref()
                .map_or_default(|all| amounts(&all.requests)),
            limits: raw
                .resources
                .as_ref()
                .map_or_default(|all| amounts(&all.limits)),
            name: name_or_quote(raw.name).into(),
            image: name_or_quote(raw.image),
            ports: raw
                .ports
                .iter()
                .filter_map(|port| u16::try_from(port.container_port).ok())
                .collect(),
            port_names: raw
                .ports
                .into_iter()
                .filter(|port| !port.name.is_empty())
                .filter_map(|port| Some((port.name, u16::try_from(port.container_port).ok()?)))
                .collect(),
            run_as_user: raw.security_context.and_then(|context| context.run_as_user),
            env_names: convert_all(raw.env),
            mounts: convert_all(raw.volume_mounts),
            max_connections: model::ConnectionsArgument::find(&raw.args),
            liveness_delay_seconds: raw
                .liveness_probe
                .map(|timing| timing.initial_delay_seconds),
            startup_failure_threshold: raw.startup_probe.map(|timing| timing.failure_threshold),
            readiness_probe: raw.readiness_probe.is_some(),
            uses_image_entrypoint: raw.command.is_empty()
                && !raw
                    .args
                    .first()
                    .is_some_and(|first| model::is_other_program(first)),
        }
    }
}

impl From<EnvName> for String {
    fn from(raw: EnvName) -> Self {
        name_or_quote(raw.name)
    }
}

impl From<Mount> for (String, String) {
    fn from(raw: Mount) -> Self {
        (name_or_quote(raw.name), raw.path)
    }
}

/// Combines the metadata and the spec of a pod template.
pub(super) fn template(metadata: Option<ObjectMeta>, spec: Option<PodSpec>) -> model::PodTemplate {
    let meta = metadata.unwrap_or_default().into_annotated();
    let spec = spec.unwrap_or_default();
    let requests = Amounts {
        millicores: total_request(&spec, |amounts| amounts.millicores),
        memory_bytes: total_request(&spec, |amounts| amounts.memory_bytes),
    };
    let security = spec.security_context.unwrap_or_default();
    model::PodTemplate {
        requests,
        labels: meta.labels,
        annotations: meta.annotations,
        containers: convert_all(spec.containers),
        run_as_user: security.run_as_user,
        fs_group: security.fs_group,
        init_images: spec
            .init_containers
            .iter()
            .map(|init| {
                (
                    name_or_quote(init.name.clone()).into(),
                    name_or_quote(init.image.clone()),
                )
            })
            .collect(),
        init_mounts: spec
            .init_containers
            .iter()
            .flat_map(writable_mounts)
            .collect(),
        scheduling: scheduling_rules(
            spec.tolerations,
            spec.node_selector,
            spec.affinity,
            spec.topology_spread_constraints,
            spec.node_name,
        ),
        ephemeral_volumes: spec
            .volumes
            .into_iter()
            .filter_map(ephemeral_volume)
            .collect(),
        grace_seconds: spec.termination_grace_period_seconds,
    }
}

fn total_request(spec: &PodSpec, amount_of: fn(Amounts) -> Option<u64>) -> Option<u64> {
    let init = spec.init_containers.iter().map(|init| {
        let lifetime = Lifetime::of_init_container(&init.restart_policy);
        (lifetime, &init.resources)
    });
    let apps = spec
        .containers
        .iter()
        .map(|app| (Lifetime::Pod, &app.resources));
    model::peak_amount(init.chain(apps).filter_map(|(lifetime, resources)| {
        let Resources { limits, requests } = resources.as_ref()?;
        // A limit is the default of its request.
        let request = amount_of(amounts(requests)).or(amount_of(amounts(limits)))?;
        Some((lifetime, request))
    }))
}

fn writable_mounts(init: &InitContainer) -> impl Iterator<Item = (model::ContainerName, String)> {
    let writable = init
        .volume_mounts
        .iter()
        .filter(|mount| !mount.read_only && init.restart_policy != "Always");
    writable.map(|mount| (name_or_quote(&init.name).into(), name_or_quote(&mount.name)))
}

fn ephemeral_volume(volume: Volume) -> Option<EphemeralVolume> {
    let kind = match volume.source? {
        VolumeSource {
            empty_dir: Some(_), ..
        } => EphemeralKind::EmptyDir,
        VolumeSource {
            host_path: Some(_), ..
        } => EphemeralKind::HostPath,
        VolumeSource {
            ephemeral: Some(_), ..
        } => EphemeralKind::Claim,
        VolumeSource { .. } => return None,
    };
    Some(EphemeralVolume {
        name: name_or_quote(volume.name),
        kind,
    })
}
