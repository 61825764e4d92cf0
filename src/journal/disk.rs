//! Journals in local files: the plan, then one line per entry. Each line is synced to disk before the run continues.
//!
//! Local-only journals end in `.local.jsonl`, copies of cluster journals in `.jsonl`. Copies are never read by the
//! program, because they are outdated as soon as another machine resumes the run.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use super::{JournalError, JournalLocation, to_json_line};
use crate::model::Namespace;
use crate::plan::{JournalEntry, Run, Unreadable, WorkloadRef};

/// The file extensions of local-only runs, and of copies.
const LOCAL_EXTENSION: &str = ".local.jsonl";
const COPY_EXTENSION: &str = ".jsonl";

fn extension(location: JournalLocation) -> &'static str {
    match location {
        JournalLocation::Local => LOCAL_EXTENSION,
        JournalLocation::Cluster => COPY_EXTENSION,
    }
}

/// The directory for the journals of a StatefulSet.
fn directory(workload: &WorkloadRef) -> Result<PathBuf, JournalError> {
    Ok(namespace_dir(&workload.namespace)?.join(workload.uid.as_str()))
}

/// The directory for the journals of a namespace.
fn namespace_dir(namespace: &Namespace) -> Result<PathBuf, JournalError> {
    let env_path = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let state = env_path("XDG_STATE_HOME")
        .or_else(|| env_path("HOME").map(|directory| directory.join(".local/state")))
        .or_else(|| env_path("LOCALAPPDATA"))
        .ok_or_else(|| JournalError::Disk {
            path: "~/.local/state".to_owned(),
            why: "neither XDG_STATE_HOME nor HOME is set".to_owned(),
        })?;
    Ok(state.join("kubectl-stateful").join(namespace.as_str()))
}

fn disk_error(path: &Path) -> impl Fn(io::Error) -> JournalError + '_ {
    move |error| JournalError::Disk { path: path.display().to_string(), why: error.to_string() }
}

/// Opens the file of a run, and creates it if necessary.
pub(super) fn open(run: &Run, location: JournalLocation) -> Result<File, JournalError> {
    let directory = directory(&run.plan.workload)?;
    fs::create_dir_all(&directory).map_err(disk_error(&directory))?;
    let path = directory.join(format!("{}{}", run.plan.id, extension(location)));
    let mut file = OpenOptions::new().create(true).append(true).open(&path).map_err(disk_error(&path))?;
    if file.metadata().map_err(disk_error(&path))?.len() == 0 {
        let mut lines = to_json_line(&run.plan);
        run.entries.iter().for_each(|entry| lines.push_str(&to_json_line(entry)));
        file.write_all(lines.as_bytes()).and_then(|()| file.sync_all()).map_err(disk_error(&path))?;
        // The directory entry must be on disk as well. Not every system can sync a directory.
        let _ = File::open(&directory).and_then(|directory| directory.sync_all());
    }
    Ok(file)
}

/// Appends entries.
pub(super) fn append(file: &mut File, run: &Run, entries: &[JournalEntry]) -> Result<(), JournalError> {
    let path = run.plan.id.to_string();
    let lines: String = entries.iter().map(to_json_line).collect();
    file.write_all(lines.as_bytes()).and_then(|()| file.sync_data()).map_err(disk_error(Path::new(&path)))
}

/// The ID of a run, and the run or why it cannot be read.
type LoadedRun = (String, Result<Run, Unreadable>);

/// Reads the local-only runs of a StatefulSet.
pub(super) fn runs(workload: &WorkloadRef) -> Result<Vec<LoadedRun>, JournalError> {
    runs_in(&directory(workload)?)
}

/// Reads the local-only runs of a namespace, even if their StatefulSet no longer exists.
pub(super) fn runs_of_namespace(namespace: &Namespace) -> Result<Vec<LoadedRun>, JournalError> {
    let runs = list_dir(&namespace_dir(namespace)?)?
        .iter()
        .map(|directory| runs_in(directory))
        .collect::<Result<Vec<_>, _>>()?;
    Ok(runs.concat())
}

fn runs_in(directory: &Path) -> Result<Vec<LoadedRun>, JournalError> {
    let mut runs = Vec::new();
    let mut paths = list_dir(directory)?;
    paths.sort();
    for path in paths {
        let Some(id) = path.file_name().and_then(|name| name.to_str()?.strip_suffix(LOCAL_EXTENSION)) else { continue };
        let text = fs::read_to_string(&path).map_err(disk_error(&path))?;
        runs.push((id.to_owned(), parse_run(&text)));
    }
    Ok(runs)
}

/// The content of a directory; empty if it does not exist.
fn list_dir(directory: &Path) -> Result<Vec<PathBuf>, JournalError> {
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            return Ok(Vec::new());
        }
        Err(error) => return Err(disk_error(directory)(error)),
    };
    entries.map(|entry| Ok(entry.map_err(disk_error(directory))?.path())).collect()
}

/// Ignores a last line truncated by a crash: the run never continued past that write.
fn parse_run(text: &str) -> Result<Run, Unreadable> {
    let complete_lines = text.rfind('\n').map_or("", |end| &text[..=end]);
    let (plan, entries) = complete_lines.split_once('\n').unwrap_or((complete_lines, ""));
    Run::read(plan, entries)
}

/// Deletes the file of a run.
pub(super) fn remove(workload: &WorkloadRef, id: &str, location: JournalLocation) -> Result<(), JournalError> {
    let path = directory(workload)?.join(format!("{id}{}", extension(location)));
    match fs::remove_file(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(disk_error(&path)(error)),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Locks a StatefulSet on this machine, until the file is closed.
pub(super) fn lock(workload: &WorkloadRef) -> Result<File, JournalError> {
    let directory = directory(workload)?;
    fs::create_dir_all(&directory).map_err(disk_error(&directory))?;
    let path = directory.join("lock");
    let file = OpenOptions::new().create(true).append(true).open(&path).map_err(disk_error(&path))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(fs::TryLockError::WouldBlock) => Err(JournalError::Locked {
            holder: "another process on this machine".to_owned(),
            since: "an unknown time".to_owned(),
        }),
        Err(fs::TryLockError::Error(error)) => Err(disk_error(&path)(error)),
    }
}
