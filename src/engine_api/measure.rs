//! The probe that measures the files on the PVCs of a container. It needs no login.

use super::script::probe_argv;
use crate::model::{
    Amount, Answer, ClaimName, ContainerSpec, Measurement, Pod, Probe, WrittenFile,
    mount_containing,
};

pub(crate) const SCRIPT: &str = include_str!("measure.sh");

/// What the probe looks for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Detail {
    Amounts,
    /// Also where the container writes, which takes a search of its other files.
    Writes,
}

/// The PVCs that one container measures, with their mount paths.
pub(crate) struct Mounts<'p> {
    container: &'p ContainerSpec,
    claims: Vec<(&'p ClaimName, &'p str)>,
}

impl<'p> Mounts<'p> {
    /// Gives each directory of a PVC to the first running container that can write to it, so that
    /// no file counts twice.
    pub(crate) fn of(pod: &'p Pod) -> Vec<Self> {
        let mut covered: Vec<(&ClaimName, &str)> = Vec::new();
        let mut all = Vec::new();
        for container in pod.containers.iter().filter(|one| pod.runs(&one.name)) {
            let mut claims = Vec::new();
            for (volume, path) in container.writable_mounts() {
                let Some((_, claim)) = pod.claims.iter().find(|(name, _)| name == volume) else {
                    continue;
                };
                let part = container.sub_paths.get(path).map_or("", String::as_str);
                if !covered.contains(&(claim, part)) && !covered.contains(&(claim, "")) {
                    covered.push((claim, part));
                    claims.push((claim, path.trim_end_matches('/')));
                }
            }
            if !claims.is_empty() {
                all.push(Self { container, claims });
            }
        }
        all
    }

    pub(crate) fn probe(&self, detail: Detail) -> Probe {
        let mut arguments = vec![match detail {
            Detail::Amounts => "amounts",
            Detail::Writes => "writes",
        }];
        arguments.extend(self.claims.iter().map(|(_, path)| *path));
        Probe {
            id: "measure",
            container: self.container.name.clone(),
            argv: probe_argv(SCRIPT, &arguments),
        }
    }

    /// Adds the answer of [`Self::probe`] to a measurement, unless it was cut off. A file name can
    /// contain a line break, so a line that makes no sense is skipped.
    pub(crate) fn read(&self, pod: &Pod, answer: &Answer, measurement: &mut Measurement) {
        let Answer::Ended {
            exit_code: 0,
            stdout,
            ..
        } = answer
        else {
            return;
        };
        for line in stdout.strip_suffix("end\n").unwrap_or_default().lines() {
            if let Some((claim, amount, is_new)) = self.amount(line) {
                let sum = measurement.claims.entry(claim.clone()).or_default();
                *sum = [*sum, amount].into_iter().sum();
                measurement.has_old_files |= !is_new;
            }
            // The search of one mount may enter another.
            if let Some(file) = self.written(pod, line)
                && measurement.written.iter().all(|one| one.path != file.path)
            {
                measurement.written.push(file);
            }
        }
    }

    fn amount(&self, line: &str) -> Option<(&'p ClaimName, Amount, bool)> {
        let words: Vec<&str> = line.splitn(6, ' ').collect();
        let ["amount", bytes, data_bytes, extent, age, mount] = words[..] else {
            return None;
        };
        let (claim, _) = self.claims.iter().find(|(_, path)| *path == mount)?;
        let amount = Amount {
            bytes: bytes.parse().ok()?,
            data_bytes: data_bytes.parse().ok()?,
            is_partial: extent != "all",
        };
        Some((claim, amount, age == "new"))
    }

    fn written(&self, pod: &Pod, line: &str) -> Option<WrittenFile> {
        let (bytes, path) = line.strip_prefix("written ")?.split_once(' ')?;
        let mount = mount_containing(&self.container.mounts, path);
        Some(WrittenFile {
            path: path.to_owned(),
            bytes: bytes.parse().ok()?,
            is_on_claim: mount.is_some_and(|(volume, _)| pod.has_claim_volume(volume)),
        })
    }
}
