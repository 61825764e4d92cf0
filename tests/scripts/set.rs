//! A StatefulSet with three replicating members, and faults. Its volumes are initialised once and
//! then copied.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use kubectl_stateful::engine_api::Engine;
use kubectl_stateful::engines::by_name;
use kubectl_stateful::model::{ClaimTemplate, ContainerSpec, Meta, Pod as PodModel, Workload};

use super::image;
use super::node::{Container, Node, Pod};

/// Timeout of each wait. It is long because other builds and tests may run at the same time.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

const MEMBERS: usize = 3;

/// The properties of an engine's StatefulSet that its scripts depend on.
pub(crate) struct Fixture {
    /// The value of `--engine`.
    pub(crate) engine: &'static str,
    /// The name of the StatefulSet.
    pub(crate) name: &'static str,
    pub(crate) image: &'static str,
    pub(crate) environment: &'static [&'static str],
    /// The mount path of the volume.
    pub(crate) path: &'static str,
    /// The command of the container, a script for bash.
    pub(crate) command: &'static str,
    /// A script for bash that runs once in each member with an empty volume, in the order of
    /// ordinals.
    pub(crate) initialise: &'static str,
    /// The engine's programs that its scripts call, separated by spaces.
    pub(crate) programs: &'static str,
    /// The signal for a clean shutdown of the server.
    pub(crate) stop: &'static str,
}

/// The members; the first one starts as the primary.
pub(crate) struct StatefulSet {
    pub(super) fixture: &'static Fixture,
    pub(super) engine: &'static Engine,
    pub(super) workload: Workload,
    /// The pods as the API server would return them.
    pub(super) models: Vec<PodModel>,
    pub(crate) pods: Vec<Pod>,
    // Fields are dropped in this order: the pods first.
    pub(crate) node: Node,
}

/// Repeats an attempt until it succeeds. The pause grows, because probes compete with the servers
/// for the CPU.
#[track_caller]
pub(crate) fn eventually<T>(
    description: &str,
    mut attempt: impl FnMut() -> Result<T, String>,
) -> T {
    let start = Instant::now();
    loop {
        match attempt() {
            Ok(found) => return found,
            Err(why) if start.elapsed() > TIMEOUT => panic!("{description}: {why}"),
            Err(_) => thread::sleep(
                (Duration::from_millis(200) + start.elapsed() / 3).min(Duration::from_secs(2)),
            ),
        }
    }
}

impl StatefulSet {
    /// Starts the members, and waits until they replicate.
    pub(crate) fn start(fixture: &'static Fixture) -> Self {
        let volumes = image::cached_directory(
            &format!("{}-{:016x}", fixture.name, fixture.hash()),
            |volumes| {
                let set = Self::launch(fixture, None);
                for pod in &set.pods {
                    pod.sh(fixture.initialise);
                }
                set.wait_until_all_replicate_from(0);
                for (ordinal, pod) in set.pods.iter().enumerate() {
                    pod.stop_server(fixture.stop);
                    let (from, to) = (
                        format!("/mnt/volumes/{}", fixture.member(ordinal)),
                        volumes.join(fixture.member(ordinal)),
                    );
                    set.node.run("cp -aT $1 $2", &[&from, to.to_str().unwrap()]);
                }
            },
        );
        let set = Self::launch(fixture, Some(&volumes));
        set.wait_until_all_replicate_from(0);
        set
    }

    fn launch(fixture: &'static Fixture, volumes: Option<&Path>) -> Self {
        let hosts: Vec<String> = (0..MEMBERS)
            .map(|ordinal| {
                format!(
                    "{0} {1} {1}.shop.svc {2}",
                    address(ordinal),
                    fixture.host(ordinal),
                    fixture.member(ordinal)
                )
            })
            .collect();
        let node = Node::new(&hosts);
        if let Some(volumes) = volumes {
            node.run("cp -a $1/* /mnt/volumes", &[volumes.to_str().unwrap()]);
        }
        let container = ContainerSpec {
            name: "main".into(),
            image: fixture.image.to_owned(),
            uses_image_entrypoint: true,
            mounts: vec![("data".to_owned(), fixture.path.to_owned())],
            env_names: fixture
                .environment
                .iter()
                .filter_map(|pair| pair.split('=').next().map(str::to_owned))
                .collect(),
            ..ContainerSpec::default()
        };
        let sentinel = ContainerSpec {
            name: "sentinel".into(),
            ports: vec![26379],
            ..ContainerSpec::default()
        };
        let containers: Vec<ContainerSpec> = std::iter::once(container.clone())
            .chain(fixture.command.contains("--sentinel").then_some(sentinel))
            .collect();
        let model = |ordinal| {
            let mut pod = PodModel {
                ip: Some(address(ordinal)),
                containers: containers.clone(),
                ..PodModel::default()
            };
            pod.meta.namespace = "shop".into();
            pod.meta.name = fixture.member(ordinal);
            pod.meta.uid = pod.meta.name.as_str().into();
            pod
        };
        let models = (0..MEMBERS).map(model).collect();
        let meta = Meta {
            namespace: "shop".into(),
            name: fixture.name.to_owned(),
            ..Meta::default()
        };
        let mut workload = Workload {
            meta,
            replicas: 3,
            service: fixture.name.to_owned(),
            ..Workload::default()
        };
        workload.template.containers = vec![container.clone()];
        workload.claim_templates = vec![ClaimTemplate {
            name: "data".to_owned(),
            ..ClaimTemplate::default()
        }];
        let pods = (0..MEMBERS)
            .map(|ordinal| fixture.start(&node, ordinal))
            .collect();
        Self {
            fixture,
            engine: by_name(fixture.engine).unwrap(),
            workload,
            models,
            pods,
            node,
        }
    }

    /// Disconnects a member from the network.
    pub(crate) fn disconnect(&self, ordinal: usize) {
        self.node
            .run("ip link set $1 down", &[&self.fixture.member(ordinal)]);
    }

    /// Deletes the last pod.
    pub(crate) fn delete_last_pod(&mut self) {
        self.models.pop();
        self.pods.pop();
    }

    /// Replaces the pod of a member; its volume stays.
    pub(crate) fn restart(&mut self, ordinal: usize) {
        self.pods[ordinal].kill();
        self.pods[ordinal] = self.fixture.start(&self.node, ordinal);
    }

    /// Removes the PVC templates, as if the data were in an emptyDir.
    pub(crate) fn remove_pvc_templates(&mut self) {
        self.workload.claim_templates.clear();
    }

    /// Restricts commands to `busybox` and the engine's own programs, as in an image of Alpine
    /// Linux. Like a hardened one, it has no grep, sed or awk.
    pub(crate) fn use_busybox(&mut self) {
        for pod in &mut self.pods {
            pod.sh(&format!(
                "mkdir /engine; ln -s /busybox/bin/* /engine; rm /engine/grep /engine/sed \
                 /engine/awk; for program in {}; do ln -sf $(command -v $program) /engine; done",
                self.fixture.programs
            ));
            pod.set_env("PATH", "/engine");
        }
    }

    /// Makes the engine's own programs print a warning to stderr at each call.
    pub(crate) fn inject_client_warnings(&self) {
        let script = r#"
            for program in PROGRAMS; do
              printf '#!/bin/sh\necho "$0: a warning" >&2\nexec %s "$@"\n' \
                "$(command -v $program)" >/usr/local/sbin/$program
              chmod +x /usr/local/sbin/$program
            done"#;
        for pod in &self.pods {
            pod.sh(&script.replace("PROGRAMS", self.fixture.programs));
        }
    }

    /// Runs commands as the user of the server, as in a pod with `runAsUser`.
    pub(crate) fn run_as(&mut self, user: &str) {
        for pod in &mut self.pods {
            pod.wrapper = [
                "setpriv",
                "--reuid",
                user,
                "--regid",
                user,
                "--clear-groups",
            ]
            .map(str::to_owned)
            .to_vec();
        }
    }

    /// Puts a self-signed certificate `tls.crt` and its key `tls.key` into the root of each volume.
    pub(crate) fn create_certificates(&self) {
        let script = "for volume in /mnt/volumes/*; do
            openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=member -keyout $volume/tls.key \
              -out $volume/tls.crt
            chown 999:999 $volume/tls.*
          done";
        self.node.run(script, &[]);
    }

    /// Makes a file system read-only for commands, but not for the server. `/` is the file system
    /// of the image.
    pub(crate) fn remount_read_only(&mut self, path: &str) {
        let script = "/busybox/bin/mount -o remount,ro,bind $0 && exec \"$@\"";
        for pod in &mut self.pods {
            pod.wrapper = ["unshare", "--mount", "sh", "-c", script, path]
                .map(str::to_owned)
                .to_vec();
        }
    }
}

fn address(ordinal: usize) -> String {
    format!("10.0.0.{}", 10 + ordinal)
}

impl Fixture {
    /// Returns the name of a pod.
    pub(super) fn member(&self, ordinal: usize) -> String {
        format!("{}-{ordinal}", self.name)
    }

    /// Returns the DNS name of a pod in the headless Service.
    pub(super) fn host(&self, ordinal: usize) -> String {
        format!("{0}-{ordinal}.{0}", self.name)
    }

    /// Starts a member.
    fn start(&self, node: &Node, ordinal: usize) -> Pod {
        let command = ["bash", "-c", self.command].map(str::to_owned);
        self.pod(
            node,
            (&self.member(ordinal), &address(ordinal)),
            ordinal,
            &command,
        )
    }

    /// Starts a pod on the volume of a member.
    pub(super) fn pod(
        &self,
        node: &Node,
        (name, address): (&str, &str),
        ordinal: usize,
        command: &[String],
    ) -> Pod {
        let environment: Vec<String> = self
            .environment
            .iter()
            .map(|&pair| pair.to_owned())
            .collect();
        node.pod(
            name,
            address,
            &Container {
                image: &image::root(self.image),
                environment: &environment,
                volume: (&self.member(ordinal), self.path),
                command,
            },
        )
    }

    /// Identifies the way in which volumes are initialised.
    fn hash(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        (
            image::root(self.image),
            self.environment,
            self.command,
            self.initialise,
        )
            .hash(&mut hasher);
        hasher.finish()
    }
}
