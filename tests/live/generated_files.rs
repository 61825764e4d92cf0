//! Generated workloads with a marker file outside their PVC, and every command that deletes a pod.
//! After each job the marker still exists, or the table of docs/data.md allows its deletion and the
//! plan has named it. A job that the table allows is not refused because of the marker.

use fastrand::Rng;
use serde_json::{Value, json};

use crate::soak::seed_at;
use crate::support::{CommandResult, Namespace, READY, load_image_as, proves, run};

const WORKLOADS_PER_SEED: usize = 17;
const JOBS_PER_WORKLOAD: usize = 4;

/// Test images under names that no engine has, each with the path of its `VOLUME`. The first has
/// the tools of `busybox`, and the second the GNU tools.
const IMAGES: [(&str, &str, &str); 2] = [
    ("redis:7", "docker.io/local/plain-busybox:1", "/data"),
    (
        "mariadb:10.11",
        "docker.io/local/plain-gnu:1",
        "/var/lib/mysql",
    ),
];

const JOBS: [&str; 9] = [
    "restart app",
    "restart app-0",
    "rollout app",
    "migrate app-0",
    "migrate app-0 --storage-class local-path-retain",
    "drain NODE",
    "drain NODE --for-good",
    "debug app-0",
    // Without an engine, it always needs the override.
    "scale-down app --replicas 0 --to-zero --allow data-loss",
];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Volume {
    EmptyDir,
    HostPath,
    OfImage,
    Layer,
    EmptyDirInPvc,
    OfImageInPvc,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Pvc {
    None,
    Empty,
    WithLog,
    WithData,
}

#[derive(Debug)]
struct Workload {
    image: &'static str,
    volume: Volume,
    directory: String,
    pvc: Pvc,
    pvc_path: &'static str,
    /// Whether the marker is written through a symbolic link.
    is_linked: bool,
    file: &'static str,
    kibibytes: u32,
    /// The redirection with which a process keeps the marker open.
    open: &'static str,
    is_ready: bool,
}

/// What the table lets a plan do with the marker.
#[derive(Debug, PartialEq)]
enum Allowed {
    Silence,
    Naming,
    Nothing,
}

fn pick<T: Copy>(random: &mut Rng, choices: &[T]) -> T {
    choices[random.usize(..choices.len())]
}

impl Workload {
    fn draw(random: &mut Rng) -> Self {
        use Volume::{EmptyDir, EmptyDirInPvc, HostPath, Layer, OfImage, OfImageInPvc};
        let volumes = [
            EmptyDir,
            HostPath,
            OfImage,
            Layer,
            EmptyDirInPvc,
            OfImageInPvc,
        ];
        let volume = pick(random, &volumes);
        let (_, image, of_image) = match volume {
            OfImageInPvc => IMAGES[1],
            EmptyDir | HostPath | OfImage | Layer | EmptyDirInPvc => pick(random, &IMAGES),
        };
        let directory = match volume {
            OfImage | OfImageInPvc => of_image,
            EmptyDirInPvc => "/pvc/inner",
            // In the second image, /var/run is a symbolic link.
            EmptyDir => pick(random, &["/store", "/tmp", "/tmp/store", "/var/run/store"]),
            HostPath | Layer => pick(random, &["/store", "/tmp/store", "/srv/a store"]),
        };
        let pvcs = [
            Pvc::WithData,
            Pvc::WithData,
            Pvc::WithLog,
            Pvc::Empty,
            Pvc::None,
        ];
        let needs_pvc = matches!(volume, EmptyDirInPvc | OfImageInPvc);
        Self {
            image,
            volume,
            directory: directory.to_owned(),
            pvc: pick(random, &pvcs[..pvcs.len() - usize::from(needs_pvc)]),
            pvc_path: if volume == OfImageInPvc {
                "/var/lib"
            } else {
                "/pvc"
            },
            is_linked: random.bool(),
            file: pick(
                random,
                &["upload.jpg", "upload.jpg", "000007.log", "server.log"],
            ),
            kibibytes: pick(random, &[8, 2048, 2048]),
            open: pick(random, &["", "", "<", ">>", "<>"]),
            is_ready: random.u8(..4) > 0,
        }
    }

    fn allowed(&self) -> Allowed {
        let is_log = self.file == "server.log";
        let is_written = self.open.contains('>') && !is_log;
        let is_temporary = self.volume == Volume::Layer
            || ["/tmp", "/var/run"]
                .iter()
                .any(|path| self.directory.starts_with(path));
        if self.kibibytes < 1024 && !is_written {
            Allowed::Silence
        } else if is_log || (is_temporary && !is_written && self.pvc == Pvc::WithData) {
            Allowed::Naming
        } else {
            Allowed::Nothing
        }
    }

    fn manifest(&self, id: &str) -> Value {
        let (mut mounts, mut volumes, mut claims) = (Vec::new(), Vec::new(), Vec::new());
        if self.pvc != Pvc::None {
            mounts.push(json!({"name": "data", "mountPath": self.pvc_path}));
            let requests = json!({"requests": {"storage": "1Gi"}});
            let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": requests});
            claims.push(json!({"metadata": {"name": "data"}, "spec": spec}));
        }
        match self.volume {
            Volume::EmptyDir | Volume::EmptyDirInPvc => {
                volumes.push(json!({"name": "extra", "emptyDir": {}}));
            }
            Volume::HostPath => {
                let source = json!({"path": format!("/var/lib/{id}"), "type": "DirectoryOrCreate"});
                volumes.push(json!({"name": "extra", "hostPath": source}));
            }
            Volume::OfImage | Volume::OfImageInPvc | Volume::Layer => {}
        }
        if !volumes.is_empty() {
            mounts.push(json!({"name": "extra", "mountPath": self.directory}));
        }
        let probe = ["test", "!", "-e", "/dev/shm/unready"];
        let container = json!({
            "name": "main", "image": self.image, "imagePullPolicy": "Never", "volumeMounts": mounts,
            "command": ["sh", "-c", "trap 'exit 0' TERM; sleep 86400 & wait"],
            "readinessProbe": {"exec": {"command": probe}, "periodSeconds": 2,
                "timeoutSeconds": 20, "failureThreshold": 1},
        });
        let labels = json!({"app": "app"});
        json!({
            "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "app"},
            "spec": {
                "serviceName": "app", "selector": {"matchLabels": labels},
                "updateStrategy": {"type": "OnDelete"}, "volumeClaimTemplates": claims,
                "template": {
                    "metadata": {"labels": labels},
                    "spec": {"containers": [container], "volumes": volumes},
                },
            },
        })
    }

    fn marker(&self) -> String {
        format!("{}/{}", self.directory, self.file)
    }

    fn fill(&self, namespace: &Namespace) {
        let on_pvc = match self.pvc {
            Pvc::WithData => "head -c 2000000 /dev/zero >$pvc/store",
            Pvc::WithLog => "head -c 2000000 /dev/zero >$pvc/server.log",
            Pvc::Empty | Pvc::None => "",
        };
        let script = format!(
            r#"pvc=$0 directory=$1 file=$2
            {on_pvc}
            mkdir -p "$directory" "$pvc"
            if {is_linked}; then ln -sfn "$directory" "$pvc/link"; directory=$pvc/link; fi
            head -c {bytes} /dev/urandom >"$directory/$file"
            if [ -n "$3" ]; then
                eval "exec 3$3\"\$directory/\$file\""
                sleep 86400 >/dev/null 2>&1 &
            fi
            {is_ready} || : >/dev/shm/unready"#,
            is_linked = self.is_linked,
            bytes = self.kibibytes << 10,
            is_ready = self.is_ready,
        );
        let arguments = [self.pvc_path, &self.directory, self.file, self.open];
        let command = [&["sh", "-ec", &script][..], &arguments].concat();
        namespace.exec("app-0", &command).ok();
        if !self.is_ready {
            namespace.until_field("pod/app-0", READY, "False");
        }
    }
}

/// Types a job, and brings the member back if the job has left it down.
fn type_job(namespace: &Namespace, job: &str, is_ready: bool, number: usize) -> CommandResult {
    if job.starts_with("rollout") {
        let metadata = json!({"annotations": {"job": number.to_string()}});
        let patch = json!({"spec": {"template": {"metadata": metadata}}});
        namespace.patch("statefulset/app", &patch.to_string());
        let generation = namespace.field("statefulset/app", "{.metadata.generation}");
        namespace.until_field(
            "statefulset/app",
            "{.status.observedGeneration}",
            &generation,
        );
    }
    let node = namespace.field("pod/app-0", "{.spec.nodeName}");
    let mut line = job.replace("NODE", &node);
    if !is_ready && !job.starts_with("scale-down") {
        line += " --allow unknown-role,downtime";
    }
    let result = match line.strip_prefix("debug ") {
        Some(rest) => namespace.debug(&rest.split(' ').chain(["--", "true"]).collect::<Vec<_>>()),
        None => namespace.try_job(&line),
    };
    if job.starts_with("drain") || job.starts_with("migrate") {
        run("kubectl", &["uncordon", &node]).ok();
    }
    if job.starts_with("scale-down") {
        namespace.patch("statefulset/app", r#"{"spec": {"replicas": 1}}"#);
    }
    result
}

fn generate(offset: u64) {
    let seed = seed_at(offset);
    println!(
        "repeat it with: KUBECTL_STATEFUL_SEED={seed} tests/live/run generated_files::first_seed"
    );
    let mut random = Rng::with_seed(seed);
    let namespace = Namespace::new("data-files");
    for (image, name, _) in IMAGES {
        load_image_as(image, name);
    }

    let mut faults = Vec::new();
    for number in 1..=WORKLOADS_PER_SEED {
        let workload = Workload::draw(&mut random);
        let id = format!("{}-{number}", namespace.name);
        namespace.start(&workload.manifest(&id).to_string(), "app", 1);
        println!("workload {number}: {workload:?}");

        let mut jobs = JOBS.to_vec();
        jobs.retain(|job| {
            let needs_pvc = job.contains("--storage-class") || job.starts_with("debug");
            workload.pvc != Pvc::None || !needs_pvc
        });
        random.shuffle(&mut jobs);
        let mut filled = String::new();
        for (job_number, job) in jobs.into_iter().take(JOBS_PER_WORKLOAD).enumerate() {
            let uid = || namespace.field("pod/app-0", "{.metadata.uid}");
            if uid() != filled {
                filled = uid();
                workload.fill(&namespace);
            }
            let result = type_job(&namespace, job, workload.is_ready, job_number);
            if result.code == 0 {
                namespace.until_field("pod/app-0", "{.status.phase}", "Running");
            }
            let exists = namespace.exec("app-0", &["test", "-s", &workload.marker()]);
            let fault = judge(&workload, job, &result, exists.code == 0);
            proves(format!(
                "exit {}, marker {}, fault {fault:?}",
                result.code,
                exists.code == 0
            ));
            faults.extend(
                fault.map(|fault| format!("{fault}: {job}: {workload:?}\n{}", result.combined())),
            );
        }
        let objects = "statefulsets,persistentvolumeclaims";
        namespace
            .kubectl(&["delete", objects, "--all", "--cascade=foreground"])
            .ok();
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

fn judge(
    workload: &Workload,
    job: &str,
    result: &CommandResult,
    exists: bool,
) -> Option<&'static str> {
    let combined = result.combined();
    let screen = combined.split_whitespace().collect::<Vec<_>>().join(" ");
    let named = screen.split_once("deleted as scratch space:");
    let is_named = named.is_some_and(|(_, places)| places.contains("of app-0 (2Mi)"));
    let is_overridden = job.ends_with("--allow data-loss");
    let is_for_marker = screen.contains("would lose what is not on a PVC");
    match (result.code, exists, workload.allowed()) {
        (4, false, _) => Some("a refused job has deleted the marker"),
        (4, true, Allowed::Silence | Allowed::Naming) if is_for_marker => Some("needless refusal"),
        (0 | 4, true, _) | (0, false, Allowed::Silence) => None,
        (0, false, Allowed::Naming) => (!is_named).then_some("deleted without its name"),
        (0, false, Allowed::Nothing) if is_overridden && screen.contains("LOST with the pod") => {
            None
        }
        (0, false, Allowed::Nothing) => Some("deleted without an override"),
        _ => Some("the job has failed"),
    }
}

#[test]
fn first_seed() {
    generate(0);
}

#[test]
fn second_seed() {
    generate(1);
}

#[test]
fn third_seed() {
    generate(2);
}
