//! The ring as one node sees it (`nodetool status`).
use crate::engine_api::answer::{self, identifier};

/// The members of the ring, in nodetool's order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Ring {
    pub(super) nodes: Vec<RingNode>,
}

/// A member of the ring.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RingNode {
    /// Whether it is up, according to the queried node.
    pub(super) liveness: Liveness,
    pub(super) phase: Phase,
    pub(super) address: String,
    /// Size of its data ("26.55 MiB"), up to a minute old.
    pub(super) load: Option<String>,
    /// Its share of the data ("67.4%").
    pub(super) owns: Option<String>,
    /// Its host ID, which is stored on its volume.
    pub(super) host_id: String,
    pub(super) datacenter: String,
}

/// Status of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Liveness {
    /// `U`
    Up,
    /// `D`
    Down,
    /// `?`
    Unknown,
}

/// State of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// `N`
    Normal,
    /// `L`
    Leaving,
    /// `J`
    Joining,
    /// `M`
    Moving,
}

impl Liveness {
    fn letter(self) -> char {
        match self {
            Self::Up => 'U',
            Self::Down => 'D',
            Self::Unknown => '?',
        }
    }
}

impl Phase {
    fn letter(self) -> char {
        match self {
            Self::Normal => 'N',
            Self::Leaving => 'L',
            Self::Joining => 'J',
            Self::Moving => 'M',
        }
    }
}

/// Formats the state as nodetool does: `UN`.
pub(super) fn state(liveness: Liveness, phase: Phase) -> String {
    format!("{}{}", liveness.letter(), phase.letter())
}

impl Ring {
    /// Parses the ring; a single unexpected line is an error for the whole.
    pub(super) fn read(text: &str) -> Result<Self, String> {
        let (mut nodes, mut datacenter, mut in_table) = (Vec::new(), String::new(), false);
        for line in text.lines() {
            let fields: Vec<&str> = line.split_whitespace().collect();
            if let Some(name) = line.strip_prefix("Datacenter: ") {
                (datacenter, in_table) = (identifier(name), false);
            } else if fields.first() == Some(&"--") {
                in_table = true;
            } else if fields.is_empty() {
                in_table = false;
            } else if in_table {
                let node = node(&fields, &datacenter);
                nodes.push(node.ok_or_else(|| answer::unexpected(line))?);
            }
        }
        if nodes.is_empty() {
            Err("unexpected output: no ring".to_owned())
        } else {
            Ok(Self { nodes })
        }
    }

    pub(super) fn node(&self, host_id: &str) -> Option<&RingNode> {
        self.nodes.iter().find(|node| node.host_id == host_id)
    }
}

/// Parses a row. Its columns depend on the ring: with one token per node there is no column for the
/// number of tokens.
fn node(fields: &[&str], datacenter: &str) -> Option<RingNode> {
    let [state, address, rest @ ..] = fields else {
        return None;
    };
    let mut letters = state.chars();
    let liveness = match letters.next()? {
        'U' => Liveness::Up,
        'D' => Liveness::Down,
        '?' => Liveness::Unknown,
        _ => return None,
    };
    let phase = match letters.next()? {
        'N' => Phase::Normal,
        'L' => Phase::Leaving,
        'J' => Phase::Joining,
        'M' => Phase::Moving,
        _ => return None,
    };
    let host_id = rest.iter().find(|field| is_host_id(field))?;
    let load = match rest {
        ["?", ..] => None,
        [number, unit, ..] => number
            .replace(',', ".")
            .parse::<f64>()
            .ok()
            .map(|_| format!("{number} {}", identifier(unit))),
        _ => return None,
    };
    let owns = rest
        .iter()
        .find(|field| field.ends_with('%'))
        .map(|field| identifier(field));
    letters.next().is_none().then(|| RingNode {
        liveness,
        phase,
        address: identifier(address),
        load,
        owns,
        host_id: (*host_id).to_owned(),
        datacenter: datacenter.to_owned(),
    })
}

/// Whether a word is a UUID.
pub(super) fn is_host_id(field: &str) -> bool {
    let groups: Vec<usize> = field.split('-').map(str::len).collect();
    groups == [8, 4, 4, 4, 12]
        && field
            .chars()
            .all(|letter| letter == '-' || letter.is_ascii_hexdigit())
}
