//! The lines below `status` about volumes that nothing uses.

use super::paragraph::Paragraph;
use super::style::PLAIN;
use super::{Screen, Width};
use crate::analyze::facts::unused::UnusedVolume;
use crate::model::{Known, Namespace};
use crate::phrase::{Text, bytes, count, duration, kubectl, text};

/// How many volumes are listed without `-o wide`.
const FEW: usize = 3;

/// `only` is the namespace of the volumes, unless they are those of all.
pub fn render(
    found: &Known<Vec<UnusedVolume>>,
    only: Option<&Namespace>,
    width: Width,
    screen: &Screen,
) -> String {
    let mut out = String::new();
    let mut write = |prefix: &str, line: Text| {
        Paragraph::new(&line.render(&screen.flags), 4)
            .after(prefix, PLAIN)
            .write(&mut out, screen);
    };
    let volumes = match found {
        Known::Value(volumes) => volumes,
        Known::Unknown(why) => {
            write("", text!("unused volumes are unknown: {why}"));
            return out;
        }
    };
    if volumes.is_empty() {
        return out;
    }

    let sizes = volumes.iter().filter_map(|volume| volume.bytes);
    let total = bytes(sizes.fold(0, u64::saturating_add));
    let shown = if width == Width::Wide {
        volumes.len()
    } else {
        FEW
    };
    let more = if volumes.len() > shown {
        "; the largest (-o wide lists all):"
    } else {
        ":"
    };
    write(
        "",
        text!("{}, {total}{more}", count(volumes.len(), "unused volume")),
    );
    for volume in volumes.iter().take(shown) {
        write("  ", describe(volume, only.is_none()).into());
    }

    let kept = volumes.iter().filter(|volume| volume.is_kept).count();
    if kept > 0 {
        let cleanup = match only {
            Some(namespace) => kubectl("stateful cleanup --all -n {}", &[namespace]),
            None => kubectl("stateful cleanup -A", &[]),
        };
        write("  ", text!("this plugin has kept {kept}: {}", cleanup));
    }
    out
}

fn describe(volume: &UnusedVolume, names_namespace: bool) -> String {
    let mut facts = Vec::from_iter(volume.bytes.map(bytes));
    facts.extend(
        volume
            .age_seconds
            .map(|age| format!("{} old", duration(age))),
    );
    facts.push(volume.origin.clone());
    let place = match &volume.namespace {
        Some(namespace) if names_namespace => format!(" in {namespace}"),
        Some(_) | None => String::new(),
    };
    format!("{}{place}: {}", volume.name, facts.join(", "))
}
