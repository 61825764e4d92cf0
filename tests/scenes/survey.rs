//! The answer of a container to a look at its files.

use std::fmt::Write;
use std::path::Path;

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
    let declared: Vec<(&str, &str)> = (call.args().into_iter())
        .filter_map(|argument| argument.split_once('='))
        .collect();
    let on_pvcs = declared.iter().filter(|(kind, _)| *kind == "kept");
    let usual: Vec<String> = on_pvcs
        .map(|(_, path)| format!("{path}/store 1 open"))
        .collect();
    let lines: Vec<&str> = match cluster.survey {
        Some("") => return exits(127, "sh: not found"),
        Some(lines) => lines.lines().map(str::trim).collect(),
        None => usual.iter().map(String::as_str).collect(),
    };
    let with = |word: &'static str| lines.iter().filter_map(move |line| line.strip_prefix(word));

    let mut mounts: Vec<&str> = declared.iter().map(|(_, path)| *path).collect();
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
