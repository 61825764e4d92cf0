//! A suggested command, split into words as a shell does.

use crate::model::Namespace;

/// The arguments of kubectl.
pub(super) struct Command {
    /// All except the namespace.
    words: Vec<String>,
    /// Empty for objects outside namespaces.
    pub(super) namespace: Namespace,
}

impl Command {
    /// Parses commands that are joined by `&&`. `None` if one is not a call of kubectl.
    pub(super) fn parse_all(text: &str) -> Option<Vec<Self>> {
        shell_words::split(text).ok()?.split(|word| word == "&&").map(Self::parse).collect()
    }

    fn parse(words: &[String]) -> Option<Self> {
        let mut words = words.strip_prefix(&["kubectl".to_owned()])?.to_vec();
        let flag = words.windows(2).position(|pair| pair[0] == "-n");
        let namespace = flag.and_then(|at| words.drain(at..at + 2).next_back()).unwrap_or_default();
        Some(Self { words, namespace: namespace.into() })
    }

    pub(super) fn words(&self) -> Vec<&str> {
        self.words.iter().map(String::as_str).collect()
    }

    pub(super) fn is_plugin(&self) -> bool {
        matches!(self.words()[..], ["stateful", ..])
    }

    /// Whether it changes objects. `exec` does not: a snapshot cannot show what it does in a database.
    pub(super) fn is_change(&self) -> bool {
        !matches!(
            self.words()[..],
            ["get" | "describe" | "logs" | "top" | "exec", ..] | ["rollout" | "stateful", "history" | "status", ..]
        )
    }

    /// Whether pods of the database are deleted and created again.
    pub(super) fn replaces_pods(&self) -> bool {
        matches!(self.words()[..], ["delete", "pod", ..]) || self.marks_out_of_service() || self.starts_rollout()
    }

    /// Whether it adds a taint to a node. Only the out-of-service taint is ever suggested.
    pub(super) fn marks_out_of_service(&self) -> bool {
        matches!(self.words()[..], ["taint", "nodes", _, taint] if !taint.ends_with('-'))
    }

    /// Whether the controller then replaces ready pods, regardless of PDBs and quorums.
    pub(super) fn starts_rollout(&self) -> bool {
        matches!(self.words()[..], ["patch", "statefulset", .., patch] if patch.contains("updateStrategy"))
    }

    pub(super) fn deletes_data(&self) -> bool {
        matches!(self.words()[..], ["delete", "pvc", ..])
    }

    pub(super) fn scales(&self) -> bool {
        matches!(self.words()[..], ["scale", ..])
    }

    /// Whether a member that is down may start.
    pub(super) fn starts_member(&self) -> bool {
        matches!(
            self.words()[..],
            ["delete", "pod" | "volumeattachment", ..]
                | ["uncordon" | "taint", ..]
                | ["label", "pv", ..]
                | ["stateful", "migrate" | "rebuild" | "resize", ..]
        )
    }
}

/// A command without its long and common parts, as an action: "create pdb db", "scale statefulset db --replicas 3".
pub(super) fn summary(text: &str) -> String {
    let is_short = |word: &&str| !["-n", "-l", "--type", "--selector", "&&"].iter().any(|end| word.starts_with(end));
    text.split(' ').skip(1).take_while(is_short).collect::<Vec<_>>().join(" ")
}
