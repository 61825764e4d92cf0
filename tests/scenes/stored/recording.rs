//! What an earlier build has left in a cluster and on disk, as a file with one item on each line.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::disks::Disks;
use crate::replication::Replication;
use crate::scene::Scene;

/// Where the program keeps its journals, below the home directory.
const STATE: &str = ".local/state";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", bound(deserialize = "'de: 'static"))]
enum Line {
    Object(String, Value),
    File(String, String),
    Disks(Disks),
    Replication(Replication),
    Ending(Ending),
    History([String; 5]),
}

/// How the build that has made a recording went on from there.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Ending {
    pub(super) command: String,
    pub(super) code: i32,
    pub(super) state: Vec<String>,
}

#[derive(Default)]
pub(super) struct Recording {
    pub(super) objects: BTreeMap<String, Value>,
    pub(super) files: BTreeMap<String, String>,
    disks: Disks,
    replication: Option<Replication>,
    pub(super) endings: Vec<Ending>,
    /// The rows of `history`, as a build has printed them whose runs cannot be resumed.
    pub(super) history: Vec<[String; 5]>,
}

/// A path below `tests/stored`.
pub(super) fn stored(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/stored/{path}"))
}

/// The entries of a directory below `tests/stored`, in order.
pub(super) fn list(directory: &str) -> Vec<String> {
    let entries = std::fs::read_dir(stored(directory)).unwrap();
    let mut names: Vec<_> = entries
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.sort();
    names
}

impl Recording {
    pub(super) fn of(scene: &Scene) -> Self {
        let mut recording = scene.cluster(|cluster| Self {
            objects: cluster.objects().clone(),
            disks: cluster.disks.clone(),
            replication: cluster.replication.clone(),
            ..Self::default()
        });
        let mut pending = vec![scene.path(STATE)];
        while let Some(path) = pending.pop() {
            if path.is_dir() {
                pending.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
            } else if path.is_file() {
                let name = path.strip_prefix(scene.path("")).unwrap().display();
                let content = std::fs::read_to_string(&path).unwrap();
                recording.files.insert(name.to_string(), content);
            }
        }
        recording
    }

    /// Reads `tests/stored/journals/NAME`.
    pub(super) fn read(name: &str) -> Self {
        let text = std::fs::read_to_string(stored(&format!("journals/{name}"))).unwrap();
        let mut recording = Self::default();
        // The simulated servers borrow their names for ever.
        for line in text.leak().lines() {
            match serde_json::from_str(line).unwrap() {
                Line::Object(name, object) => drop(recording.objects.insert(name, object)),
                Line::File(name, content) => drop(recording.files.insert(name, content)),
                Line::Disks(disks) => recording.disks = disks,
                Line::Replication(replication) => recording.replication = Some(replication),
                Line::History(row) => recording.history.push(row),
                Line::Ending(ending) => recording.endings.push(ending),
            }
        }
        recording
    }

    /// A recording is never replaced.
    pub(super) fn write(self, name: &str) {
        let mut lines: Vec<_> = self.endings.into_iter().map(Line::Ending).collect();
        lines.extend(self.objects.into_iter().map(|(n, it)| Line::Object(n, it)));
        lines.extend(self.files.into_iter().map(|(n, it)| Line::File(n, it)));
        lines.push(Line::Disks(self.disks));
        lines.extend(self.replication.map(Line::Replication));
        let text: String = lines
            .iter()
            .map(|line| serde_json::to_string(line).unwrap() + "\n")
            .collect();

        let path = stored(&format!("journals/{name}"));
        if !path.exists() {
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
    }

    /// Replaces the objects and the data of a scene, as they are for a colleague.
    pub(super) fn restore_cluster(&self, scene: &Scene) {
        scene.cluster(|cluster| {
            cluster.restore(self.objects.clone());
            cluster.disks = self.disks.clone();
            cluster.replication.clone_from(&self.replication);
        });
    }

    /// The same on the machine that has started the runs.
    pub(super) fn restore(&self, scene: &Scene) {
        self.restore_cluster(scene);
        for (name, content) in &self.files {
            scene.file(name, content);
        }
    }
}
