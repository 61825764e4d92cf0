//! Texts, comments and names use the terms of the Kubernetes documentation and of the engines' manuals.

use std::path::Path;

/// Words that have a better one, in lower case, and that one.
const REPLACED: &[(&str, &str)] = &[
    ("whoever", "name the person or program"),
    ("anew", "again"),
    ("of before", "old, previous"),
    ("comes along", "is moved, is kept"),
    ("may go", "is safe to stop"),
    ("still going", "terminating"),
    ("speaks against", "prevents, is unsafe because"),
    ("speak against", "prevent"),
    ("is told", "receives, is configured to"),
    ("given up", "failed; failover from"),
    ("gives up on", "stops waiting for"),
    ("what only", "the data that exists only on"),
    ("who stays", "the remaining members"),
    ("nobody else knows", "no other member reports"),
    ("takes writes", "accepts writes, is writable"),
    ("left over", "orphaned, remaining"),
    ("leads clients", "routes clients"),
    ("for nothing", "without effect"),
    ("strike off", "remove"),
    ("struck off", "removed"),
    ("hands over", "switchover, transfers"),
    ("hand over", "switchover, transfer"),
    ("handed over", "switched over, transferred"),
    ("gave up", "timed out, failed over"),
    ("let go", "remove"),
    ("no way back", "point of no return"),
    ("take back", "undo"),
    ("taken back", "undone"),
    ("stopped here", "interrupted"),
    ("ends well", "succeeds"),
    ("the responsibility", "override"),
    ("did not say", "is unknown, did not report"),
    ("gave no", "did not report"),
    ("who leads", "the leader"),
    ("who decides", "the voters, the quorum"),
    ("whatever delivers", "Argo CD, Flux, Helm"),
    ("none of ours", "not created by this program"),
    ("courier", "ClusterAdmin"),
    ("teller", "sentinel"),
    ("hindrance", "blocker"),
    ("vouched", "verified"),
    ("heir", "replacement primary"),
    ("strangers", "members without a pod, unauthenticated clients"),
    ("unheard", "unresponsive"),
    ("frail", "quorum at risk"),
    ("bears", "tolerates"),
];

/// What is searched. Recorded output (`tests/data`) is not.
const SEARCHED: [&str; 11] = [
    "src",
    "docs",
    "demo",
    "examples",
    "scripts",
    "tests/it",
    "tests/live",
    "tests/scenes",
    "tests/scripts",
    "tests/bench",
    "tests/cluster",
];

const FILES: [&str; 6] =
    ["README.md", "ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md", "Makefile", "krew-manifest.yaml"];

/// Lists the lines of a file or directory that contain a replaced word.
fn search(path: &Path, found: &mut Vec<String>) {
    if path.is_dir() {
        let entries = std::fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path());
        entries.for_each(|entry| search(&entry, found));
        return;
    }
    if path.ends_with("vocabulary.rs") {
        return;
    }
    let text = std::fs::read(path).unwrap();
    // The last section of ARCHITECTURE.md lists old names on purpose.
    for (number, line) in String::from_utf8_lossy(&text).lines().take_while(|line| *line != "## Formerly").enumerate() {
        let words: Vec<&str> =
            line.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty()).collect();
        let line = format!(" {} ", words.join(" ").to_lowercase());
        for (word, better) in
            REPLACED.iter().filter(|(word, _)| line.contains(word) && line.contains(&format!(" {word} ")))
        {
            found.push(format!("{}:{}: \"{word}\": {better}", path.display(), number + 1));
        }
    }
}

#[test]
fn private_words_are_replaced_by_the_fields_terms() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut found = Vec::new();
    for path in SEARCHED.iter().chain(&FILES) {
        search(&root.join(path), &mut found);
    }
    found.sort();
    assert!(found.is_empty(), "say it in the field's terms (ARCHITECTURE.md has a glossary):\n{}", found.join("\n"));
}
