//! Sorts the files on one mount into data and scratch space, and decides what a plan does about
//! them. docs/data.md has the same table for users.

use std::path::Path;

use jiff::{SignedDuration, Timestamp};

use super::names::{is_log_or_temporary, is_log_path, is_of_database, is_temporary_path};
use crate::model::{ContainerSpec, File, Files, Phase, Pod};

/// Less than this may be settings that a start script writes.
pub(super) const MIN_BYTES: u64 = 1 << 20;

/// A pod that becomes ready later than this may have been ready before, and have served clients.
const LONGEST_START: SignedDuration = SignedDuration::from_mins(5);

/// How long a start script, or the runtime, may still be copying after the pod has started.
const COPY_TIME: SignedDuration = SignedDuration::from_secs(3);

/// What is on a mount before the pod writes to it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Empty,
    InitContainer,
    /// The files of the image, in one of its volumes.
    ImageVolume,
    Layer,
    /// The files that earlier pods of the member have left.
    Lasting,
}

/// One mount of a container.
pub(super) struct Mount<'a> {
    pub(super) pod: &'a Pod,
    pub(super) container: &'a ContainerSpec,
    pub(super) files: &'a Files,
    pub(super) origin: Origin,
    /// Where the server says that it keeps data, transaction logs or archives.
    pub(super) directories: Vec<&'a str>,
    /// The directories on it that the annotation declares as scratch space.
    pub(super) declared: Vec<&'a str>,
}

/// What the pod has written to a mount.
#[derive(Clone, Copy, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Contents {
    pub(super) bytes: u64,
    /// Whether it has further files, which were not listed.
    pub(super) is_partial: bool,
    /// The size of the data files that were written after the start.
    data: u64,
    /// The part of `data` that is neither in the layer nor in a directory for temporary files.
    settled_data: u64,
    has_open_data: bool,
    pub(super) has_server_directory: bool,
    /// Whether a file belongs to a database by its name.
    has_database: bool,
    has_settled_database: bool,
}

/// What a plan does if it deletes a mount.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Answer {
    SaysNothing,
    NamesIt,
    NeedsOverride,
}

/// What is known besides the files.
#[derive(Clone, Copy)]
pub(super) struct Surroundings {
    /// It belongs to a known cache, or a sidecar fills it for the server.
    pub(super) is_refilled: bool,
    pub(super) is_data_on_pvc: bool,
}

impl Contents {
    /// The first row that matches applies.
    pub(super) fn answer(&self, surroundings: Surroundings) -> Answer {
        let Surroundings {
            is_refilled,
            is_data_on_pvc,
        } = surroundings;
        // If the real data is on a PVC, the files of a database under /tmp are a dump.
        let has_database = self.has_settled_database || (self.has_database && !is_data_on_pvc);
        if self.has_server_directory || (has_database && !is_refilled) {
            Answer::NeedsOverride
        } else if self.bytes < MIN_BYTES && !self.is_partial && !self.has_open_data {
            Answer::SaysNothing
        } else if is_refilled {
            Answer::NamesIt
        } else if self.has_open_data {
            Answer::NeedsOverride
        } else if self.data < MIN_BYTES || (self.settled_data < MIN_BYTES && is_data_on_pvc) {
            Answer::NamesIt
        } else {
            Answer::NeedsOverride
        }
    }

    /// Whether the files on a PVC show that the server keeps its data there.
    pub(super) fn show_data(&self) -> bool {
        self.has_server_directory
            || self.has_database
            || self.has_open_data
            || self.data >= MIN_BYTES
    }

    fn add_data(&mut self, bytes: u64, is_settled: bool) {
        self.data = self.data.saturating_add(bytes);
        if is_settled {
            self.settled_data = self.settled_data.saturating_add(bytes);
        }
    }
}

impl Mount<'_> {
    pub(super) fn contents(&self) -> Contents {
        let mut found = Contents::default();
        for file in &self.files.list {
            let path = file.path.as_str();
            let mut declared = self.declared.iter();
            if self.is_from_image(file) || declared.any(|one| Path::new(path).starts_with(one)) {
                continue;
            }
            found.bytes = found.bytes.saturating_add(file.bytes);

            let is_of_server = self.is_of_server(path);
            if is_log_or_temporary(path) || (is_log_path(path) && !is_of_server) {
                continue;
            }
            found.has_server_directory |= is_of_server;
            found.has_open_data |= file.is_open;
            if is_of_database(path) {
                found.has_database = true;
                found.has_settled_database |= self.is_settled(path);
            }
            if !self.is_from_start(file) {
                found.add_data(file.bytes, self.is_settled(path));
            }
        }

        // Only the path of the mount tells anything about the files that were not listed.
        if self.files.is_partial {
            let path = self.files.path.as_str();
            found.is_partial = true;
            let mut directories = self.directories.iter();
            found.has_server_directory |= self.origin != Origin::Layer
                && (self.is_of_server(path)
                    || directories.any(|one| Path::new(one).starts_with(path)));
            if !is_log_path(path) {
                found.add_data(MIN_BYTES, self.is_settled(path));
            }
        }
        found
    }

    /// A directory of the server may also be the start of the names of its files.
    fn is_of_server(&self, path: &str) -> bool {
        self.directories.iter().any(|directory| {
            let rest = path.strip_prefix(directory.trim_end_matches('/'));
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '.']))
        })
    }

    fn is_settled(&self, path: &str) -> bool {
        self.origin != Origin::Layer && !is_temporary_path(path)
    }

    fn is_from_image(&self, file: &File) -> bool {
        let started = self.files.started;
        match self.origin {
            // The runtime copies these files, with their dates, when it creates the container.
            Origin::ImageVolume => {
                file.modified < started && file.changed.duration_since(started) <= COPY_TIME
            }
            // BusyBox searches by minutes, so it also lists the files of a very new image.
            Origin::Layer => file.changed < started,
            Origin::Empty | Origin::InitContainer | Origin::Lasting => false,
        }
    }

    /// Whether the file was last written while the pod started, so that the next pod writes it too.
    fn is_from_start(&self, file: &File) -> bool {
        let started = self.files.started;
        let has_init = self.origin == Origin::InitContainer;
        if self.origin == Origin::Lasting {
            return false;
        }
        if file.changed < started && self.pod.restarts() > 0 {
            // An earlier container may have written it for a client.
            let created = self.pod.meta.created;
            return has_init && created.is_some_and(|at| is_soon_after(file.changed, at));
        }

        let served = self.served_since();
        let mut filled = self.container.filled_paths.iter();
        if filled.any(|path| file.path.starts_with(path)) {
            return file.changed.duration_since(served) <= COPY_TIME;
        }
        // Times are whole seconds, and an init container often exits in the second of the start.
        file.changed < served || (has_init && file.changed == started)
    }

    /// The earliest time at which a client can have written to the container.
    fn served_since(&self) -> Timestamp {
        let started = self.files.started;
        let mut states = self.pod.container_states.iter();
        let running = match states.find(|state| state.name == self.container.name) {
            Some(state) if let Phase::Running { since } = state.now => since,
            Some(_) | None => None,
        };
        let ready = match self.pod.condition("Ready") {
            Some(ready) if self.pod.is_ready() => ready.since,
            Some(_) | None => None,
        };
        let times = [running, ready].into_iter().flatten();
        times
            .filter(|time| is_soon_after(*time, started))
            .fold(started, Timestamp::max)
    }
}

fn is_soon_after(time: Timestamp, start: Timestamp) -> bool {
    time.duration_since(start) <= LONGEST_START
}
