//! Journals in local files: the plan, then one line per entry. Each line is synced to disk before
//! the run continues.
//!
//! Local-only journals end in `.local.jsonl`, copies of cluster journals in `.jsonl`, or in
//! `.foreign.jsonl` if another machine has decided any of the content. A copy only shows that the
//! journal in the cluster is not forged: it is outdated once another machine resumes the run.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use jiff::Timestamp;

use super::cover::Cover;
use super::{JournalError, JournalLocation, read_run, to_json_line};
use crate::model::Labels;
use crate::plan::{Goal, JournalEntry, JournalEvent, Run, Unreadable, WorkloadRef};

const LOCAL_EXTENSION: &str = ".local.jsonl";
const COVER_EXTENSION: &str = ".labels.json";
const COPY_EXTENSION: &str = ".jsonl";
const FOREIGN_EXTENSION: &str = ".foreign.jsonl";

/// The directory for the journals of a StatefulSet.
fn directory(workload: &WorkloadRef) -> Result<PathBuf, JournalError> {
    let env_path = |name: &str| {
        std::env::var_os(name)
            .filter(|value| !value.is_empty())
            .map(PathBuf::from)
    };
    let state = env_path("XDG_STATE_HOME")
        .or_else(|| env_path("HOME").map(|directory| directory.join(".local/state")))
        .or_else(|| env_path("LOCALAPPDATA"))
        .ok_or_else(|| JournalError::Disk {
            path: "~/.local/state".to_owned(),
            why: "neither XDG_STATE_HOME nor HOME is set".to_owned(),
        })?;
    Ok(state
        .join("kubectl-stateful")
        .join(workload.namespace.as_str())
        .join(workload.uid.as_str()))
}

fn disk_error(path: &Path) -> impl Fn(io::Error) -> JournalError + '_ {
    move |error| JournalError::Disk {
        path: path.display().to_string(),
        why: error.to_string(),
    }
}

/// Opens a file for appending. It and its directory are accessible only to their owner. A link or
/// a pipe in its place is replaced.
fn open_private(directory: &Path, path: &Path) -> Result<File, JournalError> {
    let mut directories = fs::DirBuilder::new();
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    {
        std::os::unix::fs::DirBuilderExt::mode(&mut directories, 0o700);
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    }
    directories
        .recursive(true)
        .create(directory)
        .map_err(disk_error(directory))?;
    #[cfg(unix)]
    restrict(directory, 0o700);

    if fs::symlink_metadata(path).is_ok_and(|existing| !existing.is_file()) {
        remove_file(path)?;
    }
    let file = options
        .create(true)
        .append(true)
        .open(path)
        .map_err(disk_error(path))?;
    #[cfg(unix)]
    restrict(path, 0o600);
    Ok(file)
}

/// Sets the mode of a path that may have existed before. Some file systems have no modes, which
/// must not block a failover.
#[cfg(unix)]
fn restrict(path: &Path, mode: u32) {
    let _ = fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(mode));
}

/// Opens the file of a run, and creates it if necessary. A copy is written again, so that it equals
/// the journal in the cluster.
pub(super) fn open(run: &Run, location: JournalLocation) -> Result<File, JournalError> {
    let directory = directory(&run.plan.workload)?;
    let extension = match location {
        JournalLocation::Local => LOCAL_EXTENSION,
        JournalLocation::Cluster if run.is_foreign() => FOREIGN_EXTENSION,
        JournalLocation::Cluster => COPY_EXTENSION,
    };
    let path = directory.join(format!("{}{extension}", run.plan.id));
    if location == JournalLocation::Cluster {
        // An outdated copy would match a journal that is reset to that state.
        remove(&run.plan.workload, &run.plan.id.0, location)?;
    }

    let mut file = open_private(&directory, &path)?;
    if file.metadata().map_err(disk_error(&path))?.len() == 0 {
        let mut lines = to_json_line(&run.plan);
        for entry in &run.entries {
            lines.push_str(&to_json_line(entry));
        }
        if let Err(error) = file
            .write_all(lines.as_bytes())
            .and_then(|()| file.sync_all())
        {
            // An incomplete journal would block later runs.
            remove_file(&path)?;
            return Err(disk_error(&path)(error));
        }
        if location == JournalLocation::Local {
            write_cover(run, &Cover::of_new_run())?;
        }
        // The directory entry must be on disk as well. Not every system can sync a directory.
        let _ = File::open(&directory).and_then(|directory| directory.sync_all());
    }
    Ok(file)
}

pub(super) fn local_file(workload: &WorkloadRef, id: &str) -> Result<PathBuf, JournalError> {
    Ok(directory(workload)?.join(format!("{id}{LOCAL_EXTENSION}")))
}

fn cover_path(workload: &WorkloadRef, id: &str) -> Result<PathBuf, JournalError> {
    Ok(directory(workload)?.join(format!("{id}{COVER_EXTENSION}")))
}

/// Empty if the file is missing or damaged, so that its run counts as open.
fn read_labels(path: &Path) -> Labels {
    let text = fs::read_to_string(path).unwrap_or_default();
    serde_json::from_str(&text).unwrap_or_default()
}

/// Sets the labels of a cover in the file beside a local journal.
pub(super) fn write_cover(run: &Run, cover: &Cover) -> Result<(), JournalError> {
    let workload = &run.plan.workload;
    let path = cover_path(workload, &run.plan.id.0)?;
    let mut labels = read_labels(&path);
    labels.extend(cover.labels());
    remove_file(&path)?;
    open_private(&directory(workload)?, &path)?
        .write_all(to_json_line(&labels).as_bytes())
        .map_err(disk_error(&path))
}

/// Reads a file of a run; `None` if it is missing or unreadable.
fn read_file(workload: &WorkloadRef, id: &str, extension: &str) -> Option<Run> {
    let path = directory(workload).ok()?.join(format!("{id}{extension}"));
    parse_run(workload, id, &fs::read_to_string(path).ok()?).ok()
}

/// Whether this machine has recorded the plan and all entries of a journal in the cluster.
///
/// # Errors
/// If it has recorded another plan with this ID, which `--run` must not select. No command changes
/// a stored plan, or moves a local journal into the cluster.
pub(super) fn has_recorded(run: &Run) -> Result<bool, Unreadable> {
    let workload = &run.plan.workload;
    let id = &run.plan.id.0;
    let copy = read_file(workload, id, COPY_EXTENSION);
    let is_local = read_file(workload, id, LOCAL_EXTENSION).is_some();
    if is_local || copy.as_ref().is_some_and(|copy| copy.plan != run.plan) {
        let why = "it was not recorded on this machine, which has another run with this ID";
        return Err(Unreadable::Invalid(why.to_owned()));
    }
    let Some(copy) = copy else {
        return Ok(false);
    };
    let Some(missing) = copy.entries.strip_prefix(&run.entries[..]) else {
        return Ok(false);
    };

    // The file is written first, so the entries of its last write may be missing in the cluster.
    // But another user must not revive a run that this one has ended.
    Ok(missing.iter().all(|entry| {
        entry.at == missing[0].at
            && !matches!(
                entry.event,
                JournalEvent::Abandoned | JournalEvent::Undone { .. }
            )
    }))
}

/// The undos of a run in the cluster that this machine has begun to execute.
pub(super) fn started_undos(run: &Run) -> Result<Vec<Run>, JournalError> {
    let workload = &run.plan.workload;
    let mut undos = Vec::new();
    for path in list_dir(&directory(workload)?)? {
        if let Some(name) = path.file_name().and_then(|name| name.to_str())
            && let Some(id) = name.strip_suffix(COPY_EXTENSION)
            && let Some(copy) = read_file(workload, id, COPY_EXTENSION)
            && matches!(&copy.plan.goal, Goal::Undo { of } if *of == run.plan.id)
            && copy.entries.len() > 1
        {
            undos.push(copy);
        }
    }
    Ok(undos)
}

/// Appends entries.
pub(super) fn append(
    file: &mut File,
    run: &Run,
    entries: &[JournalEntry],
) -> Result<(), JournalError> {
    let path = run.plan.id.to_string();
    let lines: String = entries.iter().map(to_json_line).collect();
    file.write_all(lines.as_bytes())
        .and_then(|()| file.sync_data())
        .map_err(disk_error(Path::new(&path)))
}

/// A local-only journal.
pub(super) struct LoadedRun {
    pub(super) id: String,
    pub(super) run: Result<Run, Unreadable>,
    pub(super) cover: Cover,
    /// The last change of its file, in seconds of Unix time.
    pub(super) modified: Option<i64>,
}

/// Reads the local-only runs of a StatefulSet.
pub(super) fn runs(workload: &WorkloadRef) -> Result<Vec<LoadedRun>, JournalError> {
    let mut runs = Vec::new();
    let mut paths = list_dir(&directory(workload)?)?;
    paths.sort();
    for path in paths {
        let Some(id) = path
            .file_name()
            .and_then(|name| name.to_str()?.strip_suffix(LOCAL_EXTENSION))
        else {
            continue;
        };
        let text = fs::read_to_string(&path).map_err(disk_error(&path))?;
        let modified = fs::metadata(&path).and_then(|file| file.modified()).ok();
        runs.push(LoadedRun {
            id: id.to_owned(),
            run: parse_run(workload, id, &text),
            cover: Cover::read(&read_labels(&cover_path(workload, id)?)),
            modified: modified.and_then(|time| Some(Timestamp::try_from(time).ok()?.as_second())),
        });
    }
    Ok(runs)
}

/// The content of a directory; empty if it does not exist.
fn list_dir(directory: &Path) -> Result<Vec<PathBuf>, JournalError> {
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if is_missing(&error) => return Ok(Vec::new()),
        Err(error) => return Err(disk_error(directory)(error)),
    };
    entries
        .map(|entry| Ok(entry.map_err(disk_error(directory))?.path()))
        .collect()
}

/// Ignores a last line truncated by a crash: the run never continued past that write.
fn parse_run(workload: &WorkloadRef, id: &str, text: &str) -> Result<Run, Unreadable> {
    let complete_lines = text.rfind('\n').map_or("", |end| &text[..=end]);
    let (plan, entries) = complete_lines
        .split_once('\n')
        .unwrap_or((complete_lines, ""));
    read_run(workload, id, plan, entries)
}

/// Deletes the files of a run.
pub(super) fn remove(
    workload: &WorkloadRef,
    id: &str,
    location: JournalLocation,
) -> Result<(), JournalError> {
    let directory = directory(workload)?;
    let extensions = match location {
        JournalLocation::Local => [LOCAL_EXTENSION, COVER_EXTENSION],
        JournalLocation::Cluster => [COPY_EXTENSION, FOREIGN_EXTENSION],
    };
    for extension in extensions {
        remove_file(&directory.join(format!("{id}{extension}")))?;
    }
    Ok(())
}

fn remove_file(path: &Path) -> Result<(), JournalError> {
    match fs::remove_file(path) {
        Err(error) if !is_missing(&error) => Err(disk_error(path)(error)),
        Ok(()) | Err(_) => Ok(()),
    }
}

fn is_missing(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
    )
}

/// Locks a StatefulSet on this machine, until the file is closed.
pub(super) fn lock(workload: &WorkloadRef) -> Result<File, JournalError> {
    let directory = directory(workload)?;
    let path = directory.join("lock");
    let file = open_private(&directory, &path)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(fs::TryLockError::WouldBlock) => Err(JournalError::Locked {
            holder: "another process on this machine".to_owned(),
            since: "an unknown time".to_owned(),
        }),
        Err(fs::TryLockError::Error(error)) => Err(disk_error(&path)(error)),
    }
}
