//! The probe that looks at the files of a container. It needs no login, and works for any image
//! with a shell.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use jiff::Timestamp;

use super::script::probe_argv;
use crate::model::{Answer, ContainerSpec, File, Files, Probe};

const FILES: &str = include_str!("files.sh");
pub(crate) const DIRECTORIES: &str = include_str!("directories.sh");

/// The entry with which a complete list ends.
const LAST_ENTRY: &str = "/dev/null";

/// The script, with the [`Engine::directories`](super::Engine) of the server in that container.
pub(crate) fn script(directories: &str) -> String {
    let functions = if directories.is_empty() {
        ""
    } else {
        DIRECTORIES
    };
    format!("{FILES}{functions}{directories}\necho //end\n")
}

pub(crate) fn probe(container: &ContainerSpec, directories: &str) -> Probe {
    let mounts = container.writable_mounts();
    let arguments: Vec<&str> = mounts.map(|(_, path)| path.trim_end_matches('/')).collect();
    Probe {
        id: "survey",
        container: container.name.clone(),
        argv: probe_argv(&script(directories), &arguments),
    }
}

/// The files of each mount, by its path in the pod; `None` unless the answer is complete.
pub(crate) fn parse(answer: &Answer) -> Option<BTreeMap<String, Files>> {
    let Answer::Ended {
        exit_code: 0,
        stdout,
        ..
    } = answer
    else {
        return None;
    };

    let mut started = None;
    let mut mounts: Vec<(&str, Files)> = Vec::new();
    let mut open = BTreeSet::new();
    let mut directories = BTreeSet::new();
    // Any other line is the rest of a name with a line break.
    let lines = stdout.strip_suffix("//end\n")?.lines();
    for line in lines.filter_map(|line| line.strip_prefix("//")) {
        let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
        match word {
            "started" => started = time(rest),
            "mount" => mounts.push((rest, Files::unlisted(rest, started?))),
            "declared" => mounts.last_mut()?.0 = rest,
            "entry" => add_entry(&mut mounts.last_mut()?.1, rest)?,
            "denied" => mounts.last_mut()?.1.is_denied = true,
            "open" => open.extend([rest]),
            "directory" if rest != "/" => directories.extend([rest]),
            "directory" => {}
            _ => return None,
        }
    }

    for (_, files) in &mut mounts {
        for file in &mut files.list {
            file.is_open = open.contains(file.path.as_str());
        }
        files.directories = directories.iter().map(|path| (*path).to_owned()).collect();
    }
    for path in open {
        add_unlisted(&mut mounts, path);
    }
    let mounts = mounts.into_iter();
    let mounts: BTreeMap<String, Files> = mounts
        .map(|(path, files)| (path.to_owned(), files))
        .collect();
    mounts.contains_key("/").then_some(mounts)
}

fn time(seconds: &str) -> Option<Timestamp> {
    Timestamp::from_second(seconds.parse().ok()?).ok()
}

/// Adds a line of `stat`, if it is about a regular file.
fn add_entry(files: &mut Files, entry: &str) -> Option<()> {
    let [mode, bytes, modified, changed, path] = entry.splitn(5, ' ').collect::<Vec<_>>()[..]
    else {
        return None;
    };
    let bytes = bytes.parse().ok()?;
    if path == LAST_ENTRY {
        files.is_partial = false;
    } else if mode.starts_with('-') {
        let changed = time(changed)?;
        let file = File {
            path: path.to_owned(),
            bytes,
            // A program may give a file any date.
            modified: time(modified).unwrap_or(changed),
            changed,
            is_open: false,
        };
        if bytes == 0 {
            files.empty.push(file);
        } else {
            files.list.push(file);
        }
    }
    Some(())
}

/// Adds an open file that a partial list has not reached.
fn add_unlisted(mounts: &mut [(&str, Files)], path: &str) {
    let is_below = |directory: &str| Path::new(path).starts_with(directory);
    if path.ends_with(" (deleted)") || ["/dev", "/proc", "/sys"].into_iter().any(is_below) {
        return;
    }
    let containing = mounts.iter_mut().filter(|(_, files)| is_below(&files.path));
    if let Some((_, files)) = containing.max_by_key(|(_, files)| files.path.len())
        && files.is_partial
        && files.list.iter().all(|file| file.path != path)
    {
        files.list.push(File {
            path: path.to_owned(),
            bytes: 0,
            modified: Timestamp::MAX,
            changed: Timestamp::MAX,
            is_open: true,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAYER: &str = "//mount /\n//entry crw-rw-rw- 0 1 1 /dev/null\n";

    fn parsed(stdout: &str) -> Option<BTreeMap<String, Files>> {
        parse(&Answer::Ended {
            exit_code: 0,
            stdout: stdout.to_owned(),
            stderr: String::new(),
        })
    }

    fn open_files(files: &Files) -> Vec<&str> {
        let open = files.list.iter().filter(|file| file.is_open);
        open.map(|file| file.path.as_str()).collect()
    }

    #[test]
    fn an_open_file_counts_for_its_innermost_mount_also_beyond_the_list() {
        let mounts = parsed(&format!(
            "//started 1\n//mount /run/db\n//declared /var/run/db\n//mount /run\n{LAYER}\
             //open /run/db/a file\n//open /run/db/b (deleted)\n//open /dev/shm/c\n//end\n"
        ))
        .unwrap();
        assert_eq!(open_files(&mounts["/var/run/db"]), ["/run/db/a file"]);
        assert!(mounts["/run"].is_partial && mounts["/run"].list.is_empty());
        assert!(!mounts["/"].is_partial && mounts["/"].list.is_empty());
    }

    #[test]
    fn a_name_with_line_breaks_is_one_file() {
        let entry = "//entry -rw-r--r-- 7 1 1 /a\nend\n/mount /b\n/dev/null\n";
        let mounts = parsed(&format!("//started 1\n//mount /\n{entry}//end\n")).unwrap();
        assert_eq!(mounts.len(), 1);
        assert_eq!((mounts["/"].list.len(), mounts["/"].is_partial), (1, true));
    }

    #[test]
    fn an_incomplete_answer_shows_nothing() {
        let without_end = format!("//started 1\n{LAYER}");
        let without_start = format!("{LAYER}//end\n");
        for stdout in ["", "//end\n", &without_end, &without_start] {
            assert_eq!(parsed(stdout), None, "{stdout}");
        }
    }
}
