//! Cures that change the pod template, and the replacement of a pod that still has the old one.

use super::cures::{Cure, Troubled};
use super::evidence;
use crate::analyze::facts::{owners, revisions, state};
use crate::engines;
use crate::model::{
    Change, Code, Command, ContainerSpec, Finding, Phase, Remedy, Severity, TemplateEdit,
};
use crate::phrase::is_plain;

// A suggestion doubles the present value, and is at least this high.
const MIN_MEMORY_BYTES: u64 = 256 << 20;
const MIN_LIVENESS_DELAY_SECONDS: i32 = 1800;
const MIN_STARTUP_FAILURES: i32 = 180;
const MIN_CONNECTIONS: u32 = 100;

/// The ways to name Docker Hub in an image.
const DOCKER_HUB: [&str; 4] = [
    "",
    "docker.io/",
    "registry-1.docker.io/",
    "index.docker.io/",
];

/// The name of such a cure in a table.
#[derive(Clone, Copy, strum::EnumString)]
#[strum(serialize_all = "SCREAMING_SNAKE_CASE")]
pub(super) enum TemplateCure {
    MoreMemory,
    LongerStart,
    LegacyImages,
    /// It restarts a server that runs, so the action must announce that.
    MoreConnections,
}

impl<'a> Troubled<'_, 'a> {
    /// `None` if the cure does not apply to this member.
    pub(super) fn edit_template(&self, cure: TemplateCure) -> Option<Command> {
        // The failure of an outdated pod is no evidence against the present template.
        if revisions::is_outdated(self.set, self.ordinal) {
            return None;
        }
        let edit = match cure {
            TemplateCure::MoreMemory => self.more_memory()?,
            TemplateCure::LongerStart => self.longer_start()?,
            TemplateCure::LegacyImages => self.legacy_images()?,
            TemplateCure::MoreConnections => self.more_connections()?,
        };
        Some(
            self.set
                .change(Change::EditTemplate(self.set.workload.name(), edit)),
        )
    }

    /// Makes the replacement the first option for a pod that is down and has an old template.
    pub(super) fn offer_replacement(&self, finding: &mut Finding) {
        let is_about_pod = matches!(
            finding.code,
            Code::PodRestarting | Code::PodNotReady | Code::PodPending | Code::ProbeFailed
        );
        // Without a readiness probe, a crashing container is ready for a moment at each start.
        let is_down = finding.code == Code::PodRestarting || !self.ordinal.is_ready();
        if !is_about_pod || !is_down || finding.severity == Severity::Note {
            return;
        }
        let Some(command) = self.replacement() else {
            return;
        };

        // A row of the table may have a more exact condition.
        let deletion = self.deletion();
        let mut offered = finding
            .options
            .iter()
            .filter_map(|option| option.command.as_ref());
        if offered.any(|other| *other == command || *other == deletion) {
            return;
        }

        let action = if revisions::is_left_behind(self.set, self.ordinal) {
            "other members work with the current template, and it has an older one: replace the pod"
        } else {
            "if the new template corrects this, replace the pod"
        };
        put_first(finding, Remedy::new(action, command));
    }

    fn replacement(&self) -> Option<Command> {
        let rollout = self.command(&Cure::Rollout)?;
        let set = self.set.workload;
        if set.is_below_partition(self.ordinal.ordinal)
            || self.ordinal.node.is_some_and(|node| !node.is_ready())
        {
            return None;
        }

        let has_operator = owners::of(set).is_some_and(|owner| owner.reverts && !owner.is_gitops);
        if engines::by_name(self.engine)?.is_verified && !has_operator {
            return Some(rollout);
        }
        // Unlike `rollout`, a deletion does not check whether the member still works.
        if state::start_failure(self.ordinal.pod?).is_none() || self.is_server_running() {
            return None;
        }
        Some(self.deletion())
    }

    fn deletion(&self) -> Command {
        self.set
            .change(Change::DeletePod(self.ordinal.name.clone()))
    }

    fn is_server_running(&self) -> bool {
        let Some(pod) = self.ordinal.pod else {
            return false;
        };
        self.server().is_some_and(|server| pod.runs(&server.name))
    }

    /// The template of the container that fails, if a change of it restarts no working server.
    fn editable_container(&self) -> Option<&'a ContainerSpec> {
        let name = &evidence::container(self.set, self.ordinal, self.engine)?.name;
        let is_sidecar = self.server().is_some_and(|server| server.name != *name);
        if !self.may_change_template() || (is_sidecar && self.is_server_running()) {
            return None;
        }
        let containers = &self.set.workload.template.containers;
        containers.iter().find(|container| container.name == *name)
    }

    fn more_memory(&self) -> Option<TemplateEdit> {
        let container = self.editable_container()?;
        let present = container.limits.memory_bytes?;
        Some(TemplateEdit::MemoryLimit {
            container: container.name.clone(),
            bytes: present.saturating_mul(2).max(MIN_MEMORY_BYTES),
        })
    }

    fn longer_start(&self) -> Option<TemplateEdit> {
        let container = self.editable_container()?;
        let failure =
            evidence::probe_failure(self.set.index, self.ordinal.pod?, &["Liveness", "Startup"])?;
        if failure.contains("Startup probe") {
            let present = container.startup_failure_threshold?;
            return Some(TemplateEdit::StartupThreshold {
                container: container.name.clone(),
                failures: present.saturating_mul(2).max(MIN_STARTUP_FAILURES),
            });
        }

        // A new startup probe would have to repeat the command, which may contain a password.
        let present = container.liveness_delay_seconds?;
        Some(TemplateEdit::LivenessDelay {
            container: container.name.clone(),
            seconds: present.saturating_mul(2).max(MIN_LIVENESS_DELAY_SECONDS),
        })
    }

    /// Changes all images of Bitnami at once, because the next container would fail, too.
    fn legacy_images(&self) -> Option<TemplateEdit> {
        if !self.may_change_template() || self.is_server_running() {
            return None;
        }
        let template = &self.set.workload.template;
        let mut present = template.init_images.clone();
        for container in &template.containers {
            present.push((container.name.clone(), container.image.clone()));
        }
        let images: Vec<_> = present
            .into_iter()
            .filter_map(|(name, image)| Some((name, legacy_image(&image)?)))
            .collect();

        let is_cause = self.ordinal.pod?.container_states.iter().any(|container| {
            matches!(&container.now, Phase::Waiting { reason, .. } if reason.contains("ImagePull"))
                && images.iter().any(|(name, _)| *name == container.name)
        });
        is_cause.then_some(TemplateEdit::Images(images))
    }

    fn more_connections(&self) -> Option<TemplateEdit> {
        let set = self.set.workload;
        if owners::of(set).is_some_and(|owner| owner.reverts) {
            return None;
        }
        let server = self.server()?;
        let containers = &set.template.containers;
        let container_index = containers
            .iter()
            .position(|container| container.name == server.name)?;
        let argument = containers.get(container_index)?.max_connections?;
        Some(TemplateEdit::MaxConnections {
            container_index,
            argument,
            limit: argument.limit.saturating_mul(2).max(MIN_CONNECTIONS),
        })
    }
}

/// The same tag in Bitnami's archive. Its `latest` is older than the one that wrote the data.
/// <https://github.com/bitnami/containers/issues/83267>
fn legacy_image(image: &str) -> Option<String> {
    let (registry, name) = image.split_once("bitnami/")?;
    let (_, tag) = name.split_once(':')?;
    if !DOCKER_HUB.contains(&registry) || tag == "latest" || !is_plain(image) {
        return None;
    }
    Some(format!("{registry}bitnamilegacy/{name}"))
}

/// Makes a remedy the first thing that a finding suggests.
pub(super) fn put_first(finding: &mut Finding, remedy: Remedy) {
    // `next` would be printed before all options.
    if let Some(next) = finding.next.take() {
        let reason = Remedy::new("otherwise find the reason", next);
        finding.options.insert(0, reason);
    }
    finding.options.insert(0, remedy);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_versions_on_docker_hub_have_a_legacy_image() {
        assert_eq!(
            legacy_image("bitnami/redis:7.0").as_deref(),
            Some("bitnamilegacy/redis:7.0")
        );
        for image in [
            "bitnami/redis",
            "bitnami/redis:latest",
            "bitnamilegacy/redis:7.0",
            "mirror.example.com/bitnami/redis:7.0",
            "bitnami/redis:7;reboot",
        ] {
            assert_eq!(legacy_image(image), None, "{image}");
        }
    }
}
