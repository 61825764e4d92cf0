//! Reads a command of this program back from a sentence, as the user would type it.

use crate::model::{PodName, Request, Workload, parse_bytes};
use crate::phrase::CommandLine;

/// The request of a line, and the one of `sets` that it is about. `None` for a line that only
/// reads, follows another call, or is about another database.
pub(super) fn request<'s>(
    line: &CommandLine,
    sets: &[&'s Workload],
) -> Option<(&'s Workload, Request)> {
    let mut words = line.plugin_words()?;
    let flag = words.iter().position(|word| *word == "-n")?;
    let namespace = *words.get(flag + 1)?;
    words.drain(flag..=flag + 1);
    let [subcommand, name, flags @ ..] = &words[..] else {
        return None;
    };
    let name = name.trim_start_matches("sts/");
    let own = || {
        let sets = sets.iter().copied();
        sets.filter(|set| set.meta.namespace.as_str() == namespace)
    };

    if let Some(set) = own().find(|set| set.has_member(name)) {
        let pod = PodName::from(name);
        let request = match (*subcommand, flags) {
            ("migrate", []) => Request::Migrate(pod),
            ("rebuild", []) => Request::Rebuild(pod),
            ("rebuild", ["--in-place"]) => Request::Rejoin(pod),
            ("restart", []) => Request::Restart {
                set: set.name(),
                pod: Some(pod),
            },
            _ => return None,
        };
        return Some((set, request));
    }

    let workload = own()
        .find(|set| set.meta.name == name)
        .or_else(|| own().find(|set| set.is_called(&name.into())))?;
    let set = workload.name();
    let template = flags.get(3).map(|name| (*name).to_owned());
    let request = match (*subcommand, flags) {
        ("promote", ["--failover"]) => Request::Failover(set),
        ("promote", ["--to", pod]) if own().any(|set| set.has_member(pod)) => Request::Promote {
            database: set,
            to: Some((*pod).into()),
        },
        ("cleanup", []) => Request::Cleanup(set),
        ("scale-down", ["--replicas", replicas]) => Request::ScaleDown {
            set,
            replicas: replicas.parse().ok()?,
        },
        ("scale-up", ["--replicas", replicas]) => Request::ScaleUp {
            set,
            replicas: replicas.parse().ok()?,
        },
        ("rollout", ["--hold"]) => Request::FreezeRollout(set),
        ("restart", []) => Request::Restart { set, pod: None },
        ("rollout", []) => Request::Rollout {
            set,
            revision: None,
        },
        ("rollout", ["--to-revision", revision]) => Request::Rollout {
            set,
            revision: Some((*revision).to_owned()),
        },
        ("resize", ["--size", size] | ["--size", size, "--pvc", _]) => Request::Resize {
            set,
            bytes: parse_bytes(size)?,
            template,
        },
        ("migrate", ["--size", size] | ["--size", size, "--pvc", _]) => Request::MigrateVolumes {
            set,
            class: None,
            bytes: Some(parse_bytes(size)?),
            template,
        },
        _ => return None,
    };
    Some((workload, request))
}
