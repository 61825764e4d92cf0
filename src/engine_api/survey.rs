//! The probe that looks at the files of a container. It needs no login, and works for any image
//! with a shell.

use std::collections::BTreeMap;
use std::path::Path;

use super::script::probe_argv;
use crate::model::{Answer, ContainerSpec, Files, FilesKind, Pod, Probe};

pub(crate) const SCRIPT: &str = include_str!("survey.sh");

pub(crate) fn probe(pod: &Pod, container: &ContainerSpec) -> Probe {
    let lasting: Vec<&str> = container
        .mounts
        .iter()
        .filter(|(volume, _)| pod.ephemeral_volume(volume).is_none())
        .map(|(_, path)| path.trim_end_matches('/'))
        .collect();
    Probe {
        id: "survey",
        container: container.name.clone(),
        argv: probe_argv(SCRIPT, &lasting),
    }
}

/// The files of each mount, by its path; `None` unless the answer is complete.
pub(crate) fn parse(answer: &Answer) -> Option<BTreeMap<String, Files>> {
    let Answer::Ended {
        exit_code: 0,
        stdout,
        ..
    } = answer
    else {
        return None;
    };

    let mut mounts: BTreeMap<String, Files> = BTreeMap::new();
    let mut open_files = Vec::new();
    let mut new_volumes = Vec::new();
    for line in stdout.strip_suffix("end\n")?.lines() {
        let (word, rest) = line.split_once(' ')?;
        let (size, path) = rest.split_once(' ')?;
        let kind = match word {
            "none" => FilesKind::None,
            "old" => FilesKind::Old,
            "written" => FilesKind::Written,
            "database" => FilesKind::Database,
            "open" => {
                open_files.push(Path::new(path));
                continue;
            }
            "new" => {
                new_volumes.push(path);
                continue;
            }
            _ => return None,
        };
        let bytes = size.parse().ok().map(|size: u64| size.saturating_mul(1024));
        let files = Files {
            kind,
            bytes,
            are_all_new: new_volumes.contains(&path),
        };
        mounts.insert(path.to_owned(), files);
    }

    // The kernel's own file systems are not listed.
    open_files.retain(|file| {
        !["/dev", "/proc", "/sys"]
            .iter()
            .any(|own| file.starts_with(own))
    });
    for file in open_files {
        // Of the mounts that contain a file, the innermost is the last.
        let mut inner_first = mounts.iter_mut().rev();
        if let Some((_, files)) = inner_first.find(|(path, _)| file.starts_with(path)) {
            files.kind = FilesKind::Database;
        }
    }
    mounts.contains_key("/").then_some(mounts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(stdout: &str) -> Option<BTreeMap<String, Files>> {
        parse(&Answer::Ended {
            exit_code: 0,
            stdout: stdout.to_owned(),
            stderr: String::new(),
        })
    }

    #[test]
    fn an_open_file_counts_for_its_innermost_mount() {
        let mounts = parsed(
            "old - /var/lib\nwritten 8 /var/lib/db\nnone - /\nopen - /var/lib/db/file\n\
             open - /dev/shm/segment\nend\n",
        );
        let kinds: Vec<_> = mounts.unwrap().values().map(|files| files.kind).collect();
        assert_eq!(
            kinds,
            [FilesKind::None, FilesKind::Old, FilesKind::Database]
        );
    }

    #[test]
    fn an_incomplete_answer_shows_nothing() {
        for stdout in ["", "end\n", "none - /\n", "none - /\nother - /data\nend\n"] {
            assert_eq!(parsed(stdout), None, "{stdout}");
        }
    }
}
