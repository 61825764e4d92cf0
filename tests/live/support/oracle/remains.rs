//! What a job leaves on the nodes: zombies, OOM kills, and files on the volumes of the members.
//! The nodes share the kernel of this machine, so none of this needs a program in a container.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::objects::{member_pods, name_of};
use super::{Difference, Topic};
use crate::support::{Namespace, cluster, run};

/// A parent that waits for its children collects them within this time.
const REAPING_TIME: Duration = Duration::from_secs(2);

/// Each by its topic and by what identifies it, with its name.
#[derive(Default)]
pub(super) struct Remains(BTreeMap<(Topic, String), String>);

struct Process {
    pid: String,
    name: String,
    is_zombie: bool,
    parent: String,
}

impl Process {
    /// <https://man7.org/linux/man-pages/man5/proc_pid_stat.5.html>
    fn read(pid: &str) -> Option<Self> {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        let (name, rest) = stat.split_once(" (")?.1.rsplit_once(") ")?;
        let mut fields = rest.split(' ');
        Some(Self {
            pid: pid.to_owned(),
            name: name.to_owned(),
            is_zombie: fields.next()? == "Z",
            parent: fields.next()?.to_owned(),
        })
    }

    fn all() -> Vec<Self> {
        let entries = std::fs::read_dir("/proc").expect("/proc");
        entries
            .filter_map(|entry| Self::read(entry.ok()?.file_name().to_str()?))
            .collect()
    }

    fn is_in(&self, container_id: &str) -> bool {
        let groups = std::fs::read_to_string(format!("/proc/{}/cgroup", self.pid));
        !self.is_zombie && groups.is_ok_and(|groups| groups.contains(container_id))
    }
}

impl Remains {
    pub(super) fn read(namespace: &Namespace) -> Self {
        let mut remains = Self::default();
        let processes = Process::all();
        let mut zombies = Vec::new();
        for pod in member_pods(namespace) {
            for (id, mounts) in containers(&pod) {
                let own: Vec<&Process> = processes.iter().filter(|one| one.is_in(id)).collect();
                // A zombie has left its control groups.
                for zombie in processes.iter().filter(|process| process.is_zombie) {
                    if own.iter().any(|process| process.pid == zombie.parent) {
                        zombies.push((zombie, name_of(&pod).to_owned()));
                    }
                }
                // The others may have ended since they were listed.
                let first = own
                    .iter()
                    .find(|process| !own.iter().any(|other| other.pid == process.parent));
                let first = first.unwrap_or_else(|| panic!("{} does not run", name_of(&pod)));
                for mount in mounts {
                    remains.add_files(&first.pid, mount);
                }
            }
        }

        if !zombies.is_empty() {
            std::thread::sleep(REAPING_TIME);
        }
        zombies.retain(|(zombie, _)| zombie.name != crate::support::DETACHED);
        for (zombie, pod) in zombies {
            if Process::read(&zombie.pid).is_some_and(|process| process.is_zombie) {
                let name = format!("{} in {pod}", zombie.name);
                remains.0.insert((Topic::Zombie, zombie.pid.clone()), name);
            }
        }
        remains.add_oom_kills();
        remains
    }

    /// Servers create and delete files all the time, so this looks for the names of temporary ones.
    /// They are identified without their member, because volumes move between members.
    fn add_files(&mut self, pid: &str, mount: &str) {
        let directory = format!("/proc/{pid}/root{mount}/");
        let mut arguments = vec![directory.as_str(), "-ignore_readdir_race"];
        arguments.extend("( -name *stateful* -o -name *.new ) -prune -printf %P\\n".split(' '));
        for path in run("find", &arguments).ok().lines() {
            let name = path.rsplit('/').next().unwrap_or(path);
            self.0
                .insert((Topic::File, path.to_owned()), name.to_owned());
        }
    }

    /// The log of the kernel also has the kills in pods that no longer exist.
    fn add_oom_kills(&mut self) {
        let group = format!("/kubectl-stateful/{}/", cluster::name());
        let log = run(
            "sh",
            &["-c", "log=$(dmesg) && echo \"$log\" | sed -n /oom-kill:/p"],
        )
        .ok();
        // The kernel may kill several processes, and not the one that needs the memory.
        if let Some(last) = log.lines().rfind(|line| line.contains(&group)) {
            self.0
                .insert((Topic::OomKill, last.to_owned()), "dmesg".to_owned());
        }
    }

    pub(super) fn differences_from(&self, earlier: &Self) -> Vec<Difference> {
        let mut differences = Vec::new();
        for (key, name) in &self.0 {
            if earlier.0.contains_key(key) {
                continue;
            }
            let (topic, identity) = key;
            let mut difference = Difference::defect(*topic, name, identity);
            if *topic == Topic::File {
                difference = difference.unless_announced_by(&[name]);
            }
            differences.push(difference);
        }
        differences
    }
}

/// Returns the ID of each container of a pod, and the paths at which it mounts PVCs.
fn containers(pod: &serde_json::Value) -> Vec<(&str, BTreeSet<&str>)> {
    let list = |pointer| {
        let items = pod.pointer(pointer).and_then(|items| items.as_array());
        items.into_iter().flatten()
    };
    let is_claim = |name: &serde_json::Value| {
        list("/spec/volumes")
            .any(|volume| volume["name"] == *name && volume["persistentVolumeClaim"].is_object())
    };

    let mut found = Vec::new();
    for container in list("/spec/containers") {
        let status = list("/status/containerStatuses").find(|one| one["name"] == container["name"]);
        let id = status.and_then(|status| status["containerID"].as_str()?.rsplit('/').next());
        let mounts = container["volumeMounts"].as_array().into_iter().flatten();
        let paths = mounts
            .filter(|mount| is_claim(&mount["name"]))
            .filter_map(|mount| mount["mountPath"].as_str());
        found.push((id.expect("a started container"), paths.collect()));
    }
    found
}
