//! Disk watermarks: whether the remaining nodes have space for the shards of a node that is
//! removed.

use super::node::{Disk, Settings};
use super::removal::{setting, stores_data};
use super::topology::ClusterView;
use crate::model::{Known, Objection, Rule};
use crate::phrase::{bytes, few};

const ENABLED: &str = "cluster.routing.allocation.disk.threshold_enabled";
const LOW: &str = "cluster.routing.allocation.disk.watermark.low";
const HIGH: &str = "cluster.routing.allocation.disk.watermark.high";

/// Returns an objection if the shards do not fit below the watermarks of the remaining nodes;
/// `removed` are all nodes to be removed.
pub(super) fn objection(node: &str, removed: &[&str], view: &ClusterView) -> Option<Objection> {
    match judge(node, removed, view) {
        Ok(found) => found,
        Err(why) => {
            let rule = "the remaining nodes must have space below their high disk watermark";
            Some(Rule::FreeSpace.unknown(why).requirement(rule))
        }
    }
}

fn judge(node: &str, removed: &[&str], view: &ClusterView) -> Result<Option<Objection>, String> {
    let watermarks = Watermarks::of(view)?;
    let Some(Watermarks {
        low,
        high,
        description,
    }) = watermarks
    else {
        return Ok(None);
    };
    let rows = known(&view.nodes, "the node list is unknown")?;
    if rows.iter().any(|row| row.name == node && !stores_data(row)) {
        return Ok(None);
    }
    let disks = known(&view.disks, "disk usage of the nodes is unknown")?;
    let require = |disk: Option<u64>, name: &str| {
        disk.ok_or_else(|| format!("disk usage of {name} is unknown"))
    };
    let own = disks.iter().find(|disk| disk.node == node);
    let to_move = require(own.and_then(|disk| disk.shards), node)?;
    let (mut total_available, mut per_node) = (0_u64, Vec::new());
    for row in rows
        .iter()
        .filter(|row| !removed.contains(&row.name.as_str()) && stores_data(row))
    {
        let disk = disks.iter().find(|disk| disk.node == row.name);
        let used = require(disk.and_then(|disk: &Disk| disk.used), &row.name)?;
        let size = require(disk.and_then(|disk| disk.size), &row.name)?;
        let available = if used > low.max_used(size) {
            0
        } else {
            high.max_used(size).saturating_sub(used)
        };
        total_available = total_available.saturating_add(available);
        per_node.push(match available {
            0 => format!("{} none (disk {}% full)", row.name, percent(used, size)),
            some => format!("{} {}", row.name, bytes(some)),
        });
    }
    per_node.sort_unstable();
    Ok((total_available < to_move).then(|| {
        let reason = format!(
            "{} of shards must move; free space: {}",
            bytes(to_move),
            few(&per_node)
        );
        let rule = format!(
            "the remaining nodes must have space below their disk watermarks ({description})"
        );
        Rule::FreeSpace
            .permanent(reason)
            .requirement(rule)
            .fix("free disk space on the remaining nodes or expand their volumes first")
    }))
}

fn known<'k, T>(part: &'k Known<T>, what: &str) -> Result<&'k T, String> {
    match part {
        Known::Value(value) => Ok(value),
        Known::Unknown(why) => Err(format!("{what} ({why})")),
    }
}

/// Disk watermarks: above `low` a node gets no new shards, and no shard may fill it above `high`.
struct Watermarks {
    low: Watermark,
    high: Watermark,
    /// Both values as configured.
    description: String,
}

impl Watermarks {
    /// Returns `None` when the disk threshold decider is disabled.
    fn of(view: &ClusterView) -> Result<Option<Self>, String> {
        let settings = known(&view.settings, "cluster settings are unknown")?;
        let read = |key: &str| {
            effective(settings, view, key).ok_or_else(|| {
                let why = view
                    .defaults
                    .why()
                    .unwrap_or("it is not in the cluster settings");
                format!("{key} is unknown ({why})")
            })
        };
        if read(ENABLED)? == "false" {
            return Ok(None);
        }
        let mark = |key: &str| {
            let text = read(key)?;
            let headroom = effective(settings, view, &format!("{key}.max_headroom"));
            Watermark::read(text, headroom)
                .ok_or_else(|| format!("unexpected value of {key}: {text}"))
        };
        let description = format!("low {}, high {}", read(LOW)?, read(HIGH)?);
        Ok(Some(Self {
            low: mark(LOW)?,
            high: mark(HIGH)?,
            description,
        }))
    }
}

/// Returns the effective value: the one that was set, otherwise the default.
fn effective<'v>(settings: &'v Settings, view: &'v ClusterView, key: &str) -> Option<&'v str> {
    setting(settings, key).or_else(|| view.defaults.value()?.defaults.get(key)?.as_str())
}

/// One watermark: maximum use, or minimum free space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Watermark {
    /// Maximum use in millionths of the disk; with `headroom`, no more than so many bytes must stay
    /// free.
    Share {
        millionths: u64,
        headroom: Option<u64>,
    },
    /// Minimum free space in bytes.
    Free(u64),
}

impl Watermark {
    /// Parses `85%`, `0.85`, or `500mb` (minimum free space).
    fn read(text: &str, headroom: Option<&str>) -> Option<Self> {
        let headroom = headroom.filter(|text| *text != "-1").and_then(size);
        let share = |millionths| Self::Share {
            millionths,
            headroom,
        };
        match text.strip_suffix('%') {
            Some(percent) => Some(share(decimal(percent)? / 100)),
            None => match decimal(text) {
                Some(ratio) if ratio <= 1_000_000 => Some(share(ratio)),
                Some(_) => None,
                None => size(text).map(Self::Free),
            },
        }
    }

    /// Maximum use of a disk of this size, in bytes.
    fn max_used(self, size: u64) -> u64 {
        match self {
            Self::Free(free) => size.saturating_sub(free),
            Self::Share {
                millionths,
                headroom,
            } => {
                let used = u128::from(size) * u128::from(millionths.min(1_000_000)) / 1_000_000;
                let used = u64::try_from(used).unwrap_or(size);
                used.max(headroom.map_or(0, |headroom| size.saturating_sub(headroom)))
            }
        }
    }
}

/// Parses a decimal number into millionths.
fn decimal(text: &str) -> Option<u64> {
    let (whole, rest) = text.split_once('.').unwrap_or((text, ""));
    let digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    if whole.is_empty() || !digits(whole) || !digits(rest) {
        return None;
    }
    let rest: u64 = format!("{rest:0<6}").get(..6)?.parse().ok()?;
    whole
        .parse::<u64>()
        .ok()?
        .checked_mul(1_000_000)?
        .checked_add(rest)
}

/// Parses a size: `500mb`, `1.5gb`.
fn size(text: &str) -> Option<u64> {
    let text = text.trim().to_ascii_lowercase();
    let units = [
        ("kb", 10),
        ("mb", 20),
        ("gb", 30),
        ("tb", 40),
        ("pb", 50),
        ("b", 0),
    ];
    let (number, shift) = units
        .iter()
        .find_map(|(unit, shift)| Some((text.strip_suffix(unit)?.trim(), *shift)))?;
    let bytes = u128::from(decimal(number)?) * (1_u128 << shift) / 1_000_000;
    u64::try_from(bytes).ok()
}

fn percent(part: u64, whole: u64) -> u64 {
    part.saturating_mul(100).checked_div(whole).unwrap_or(100)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn watermarks_are_parsed_in_every_form() {
        let half = Watermark::Share {
            millionths: 500_000,
            headroom: None,
        };
        assert_eq!(Watermark::read("50%", None), Some(half));
        assert_eq!(Watermark::read("50%", Some("-1")), Some(half));
        assert_eq!(Watermark::read("0.5", None), Some(half));
        assert_eq!(
            Watermark::read("500mb", None),
            Some(Watermark::Free(500 << 20))
        );
        assert_eq!(
            Watermark::read("1.5gb", None),
            Some(Watermark::Free(3 << 29))
        );
        for bad in ["", "%", "much", "1.2.3", "12", "-5%"] {
            assert_eq!(Watermark::read(bad, None), None, "{bad}");
        }
    }

    #[test]
    fn a_watermark_limits_the_used_space() {
        let max_used =
            |text, headroom, size| Watermark::read(text, headroom).unwrap().max_used(size);
        assert_eq!(max_used("90%", None, 1000), 900);
        assert_eq!(max_used("100b", None, 1000), 900);
        assert_eq!(max_used("2kb", None, 1000), 0);
        // On a large disk only the headroom must stay free.
        assert_eq!(max_used("90%", Some("10b"), 1000), 990);
        assert_eq!(max_used("90%", Some("500b"), 1000), 900);
    }
}
