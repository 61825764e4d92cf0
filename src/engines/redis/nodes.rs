//! Parser for `CLUSTER NODES`: the nodes of a Redis Cluster as one of them lists them.

use crate::engine_api::answer::unexpected;

/// Number of hash slots in a cluster.
pub(super) const SLOTS: u32 = 16384;

/// The nodes as one of them lists them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Nodes {
    /// The node that was probed.
    pub(super) myself: ListedNode,
    /// The other nodes, without those in state handshake or noaddr.
    pub(super) others: Vec<ListedNode>,
    /// Number of nodes in state handshake or noaddr.
    pub(super) pending: usize,
}

/// One node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ListedNode {
    /// Its node ID, 40 hexadecimal digits.
    pub(super) id: String,
    /// Its host, usually an IP address.
    pub(super) host: String,
    pub(super) port: String,
    /// Node ID of its master; `None` for a master.
    pub(super) master: Option<String>,
    /// Whether it is marked as failing, by the probed node or by a majority.
    pub(super) is_failing: bool,
    /// Number of slots that it serves.
    pub(super) slots: u32,
    /// Number of slots that are being migrated or imported; only the node itself reports it.
    pub(super) open_slots: usize,
}

impl Nodes {
    /// Parses the list. Every line must be complete.
    pub(super) fn read(text: &str) -> Result<Self, String> {
        let (mut myself, mut others, mut pending) = (None, Vec::new(), 0);
        for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let (node, flags) = ListedNode::read(line).ok_or_else(|| unexpected(line))?;
            if flags.contains(&"myself") {
                myself = Some(node);
            } else if flags.contains(&"handshake") || flags.contains(&"noaddr") {
                pending += 1;
            } else {
                others.push(node);
            }
        }
        let myself = myself.ok_or_else(|| "the node does not list itself".to_owned())?;
        Ok(Self {
            myself,
            others,
            pending,
        })
    }

    /// Returns all nodes.
    pub(super) fn all(&self) -> impl Iterator<Item = &ListedNode> {
        std::iter::once(&self.myself).chain(&self.others)
    }

    /// Returns a node by its ID.
    pub(super) fn node(&self, id: &str) -> Option<&ListedNode> {
        self.all().find(|node| node.id == id)
    }

    /// Whether the probed node is outside the cluster: it was never added, or it was removed.
    pub(super) fn is_alone(&self) -> bool {
        self.others.is_empty() && self.myself.slots < SLOTS
    }
}

impl ListedNode {
    fn read(line: &str) -> Option<(Self, Vec<&str>)> {
        let mut fields = line.split_whitespace();
        let (id, address, flags, master) = (
            fields.next()?,
            fields.next()?,
            fields.next()?,
            fields.next()?,
        );
        let rest: Vec<&str> = fields.skip(3).collect();
        let (state, slots) = rest.split_first()?;
        let flags: Vec<&str> = flags.split(',').collect();
        // Host and port, the cluster bus port after @, and a host name after a comma.
        let (host, port) = address.split('@').next()?.rsplit_once(':')?;
        let is_master = flags.contains(&"master");
        let follows = flags
            .iter()
            .any(|flag| matches!(*flag, "slave" | "replica"));
        (is_master || follows || flags.contains(&"noflags") || flags.contains(&"handshake"))
            .then_some(())?;
        (id.len() == ID_LENGTH && matches!(*state, "connected" | "disconnected")).then_some(())?;
        let (open, served): (Vec<&str>, Vec<&str>) =
            slots.iter().partition(|slot| slot.starts_with('['));
        let node = Self {
            id: id.to_owned(),
            host: host.to_owned(),
            port: port.to_owned(),
            master: follows.then(|| master.to_owned()),
            is_failing: flags.iter().any(|flag| matches!(*flag, "fail" | "fail?")),
            slots: served
                .iter()
                .map(|range| count(range))
                .sum::<Option<u32>>()?,
            open_slots: open.len(),
        };
        Some((node, flags))
    }
}

/// Length of a node ID.
const ID_LENGTH: usize = 40;

/// Counts the slots of a range: "0-5460", or "7".
fn count(range: &str) -> Option<u32> {
    let (first, last) = range.split_once('-').unwrap_or((range, range));
    let (first, last): (u32, u32) = (first.parse().ok()?, last.parse().ok()?);
    last.checked_sub(first)?
        .checked_add(1)
        .filter(|count| *count <= SLOTS)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEALTHY: &str = "\
b151867aa9ab0b65dc0e896abe52cff672196632 10.0.0.2:6379@16379,rc-1.rc master - 0 1795200682063 2 \
  connected 5461-10922
2c7f0e21282dd19bede8db990960c3cd5fea7f16 :6379@16379 myself,master - 0 1795200681000 1 connected \
  0-5459 5460 [7->-b1]
f044104a1057dbd2b486e7c6bb126ba3dedde746 fd00::7:6379@16379 slave,fail? \
  b151867aa9ab0b65dc0e896abe52cff672196632 0 1 2 disconnected
678c08b7192866c5a10e724fdc33d6ca31967e49 10.0.0.9:6379@16379 handshake - 1 0 0 disconnected
";

    #[test]
    fn nodes_are_read_with_their_slots_and_masters() {
        let nodes = Nodes::read(HEALTHY).unwrap();
        assert_eq!(
            (nodes.myself.slots, nodes.myself.open_slots, nodes.pending),
            (5461, 1, 1)
        );
        let [master, replica] = nodes.others.as_slice() else {
            panic!("{nodes:?}")
        };
        assert_eq!(
            (master.host.as_str(), master.port.as_str(), master.slots),
            ("10.0.0.2", "6379", 5462)
        );
        assert_eq!(
            (
                replica.host.as_str(),
                replica.master.as_ref(),
                replica.is_failing
            ),
            ("fd00::7", Some(&master.id), true)
        );
        assert!(!nodes.is_alone());
    }

    #[test]
    fn anything_but_a_node_list_is_an_error() {
        for text in [
            "",
            "ERR This instance has cluster support disabled",
            "{}",
            &HEALTHY[..60],
        ] {
            assert!(Nodes::read(text).is_err(), "{text}");
        }
    }
}
