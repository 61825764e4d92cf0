//! The answer of a container to a look at its files.

use std::fmt::Write;
use std::path::Path;

use serde_json::Value;

use crate::cluster::Cluster;
use crate::exec::{Answer, Call, exits, prints};

/// Each line of [`Cluster::survey`] is one of these:
///
/// - `PATH KIBIBYTES`, a file that a client has written. `open` may follow, or `start` for one that
///   was written before the container started.
/// - `volume PATH`, a volume of the image
/// - `server PATH`, a directory that the engine reports
/// - `endless PATH`, a mount with too many files to list
pub(crate) fn answer(cluster: &Cluster, call: &Call) -> Option<Answer> {
    let Some(bytes) = (cluster.stored_bytes)(cluster, call) else {
        return exits(1, "I/O error");
    };
    let declared = call.args();
    let usual: Vec<String> = (declared.iter())
        .filter(|path| is_on_pvc(cluster, call, path))
        .map(|path| format!("{path}/store {} open", bytes >> 10))
        .collect();
    let lines: Vec<&str> = match cluster.survey {
        Some("") => return exits(127, "sh: not found"),
        Some(lines) => lines.lines().map(str::trim).collect(),
        None => usual.iter().map(String::as_str).collect(),
    };
    let with = |word: &'static str| lines.iter().filter_map(move |line| line.strip_prefix(word));

    let mut mounts = declared;
    mounts.extend(with("volume ").chain(["/"]));
    let mut output = "//started 1000\n".to_owned();
    for mount in &mounts {
        writeln!(output, "//mount {mount}").unwrap();
        for line in lines.iter().filter(|line| line.starts_with('/')) {
            let words: Vec<&str> = line.split(' ').collect();
            let (path, bytes) = (words[0], words[1].parse::<u64>().unwrap() << 10);
            let containing = mounts.iter().filter(|one| Path::new(path).starts_with(one));
            if containing.max_by_key(|one| one.len()) != Some(mount) {
                continue;
            }
            let time = if words.contains(&"start") { 990 } else { 9000 };
            writeln!(output, "//entry -rw-r--r-- {bytes} {time} {time} {path}").unwrap();
            if words.contains(&"open") {
                writeln!(output, "//open {path}").unwrap();
            }
        }
        if with("endless ").all(|path| path != *mount) {
            output += "//entry crw-rw-rw- 0 1 1 /dev/null\n";
        }
    }
    for directory in with("server ") {
        writeln!(output, "//directory {directory}").unwrap();
    }
    prints(output + "//end\n")
}

fn is_on_pvc(cluster: &Cluster, call: &Call, path: &str) -> bool {
    let Some(pod) = cluster.find(&format!("pods/{}", call.pod)) else {
        return false;
    };
    let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
    let mut pvcs = items(&pod["spec"]["volumes"]);
    pvcs.retain(|volume| volume["persistentVolumeClaim"].is_object());
    let containers = items(&pod["spec"]["containers"]);
    let mut mounts = containers
        .iter()
        .flat_map(|one| items(&one["volumeMounts"]));
    mounts.any(|mount| {
        mount["mountPath"].as_str().map(Path::new) == Some(Path::new(path))
            && pvcs.iter().any(|pvc| pvc["name"] == mount["name"])
    })
}
