//! Loops that run in a pod during switchovers: clients that write, and test writes that check which
//! members are writable.

use std::collections::{BTreeMap, BTreeSet};

use super::{Namespace, WAIT_TIMEOUT};

/// The name that a background process of a test takes as its last act. It has outlived its exec, so
/// it ends as a zombie of the server, which the oracle must not blame on the program.
pub(crate) const DETACHED: &str = "test-detached";

/// A container in which loops run until a file exists.
pub(crate) struct BackgroundLoops<'a> {
    pub(crate) namespace: &'a Namespace,
    pub(crate) pod: &'a str,
    pub(crate) container: &'a str,
}

impl BackgroundLoops<'_> {
    #[track_caller]
    pub(super) fn run(&self, script: &str) -> String {
        self.namespace
            .exec_in(self.pod, self.container, &["bash", "-c", script])
            .ok()
    }

    /// Starts to run a script in a loop. `read -t SECONDS -u 8` pauses without starting a process.
    pub(crate) fn begin(&self, script: &str) {
        self.run(&format!(
            "(exec 8<> <(:); touch /tmp/loop-$BASHPID; while [ ! -e /tmp/end ]; do {script}; done; \
             rm /tmp/loop-$BASHPID; printf {DETACHED} >/proc/self/comm) >/dev/null 2>&1 &"
        ));
    }

    /// Starts a client that sends a statement again and again over one connection: a new client for
    /// each would use a whole core. `$n` is a new number in each statement. `cases` handle a line
    /// of output `$line`, and write to the file. If they set the file's `.again`, a new client
    /// starts.
    fn send(&self, client: &str, statement: &str, pause: f32, cases: &str, file: &str) {
        self.begin(&format!(
            "while [ ! -e /tmp/end ] && [ ! -e /tmp/{file}.again ]; do n=${{EPOCHREALTIME/./}}; \
             echo \"{statement}\"; read -t {pause} -u 8; done | {client} 2>&1 | while read -r \
             line; do case $line in {cases} esac; done >>/tmp/{file}; rm -f /tmp/{file}.again; \
             sleep {pause}"
        ));
    }

    /// Starts a client that writes `$n`. The statement must return it when it is written; after an
    /// error the client connects again.
    pub(crate) fn write(&self, client: &str, statement: &str) {
        // The client of a Redis Cluster prints `-> Redirected to slot`.
        let cases = "[0-9]*) echo $line ;; '' | '->'*) ;; *) touch /tmp/acknowledged.again ;;";
        self.send(client, statement, 0.1, cases, "acknowledged");
    }

    /// Starts test writes on a member. The cases print a line for `/tmp/seen`: the time of a write,
    /// which must come from the server, the member, and 0 if it accepted the write or 1 if it is
    /// read-only. `pause` is in seconds.
    pub(crate) fn try_writes_on(&self, client: &str, statement: &str, pause: f32, cases: &str) {
        self.send(client, statement, pause, cases, "seen");
    }

    /// The same for PostgreSQL, in a table `tried`, without waiting for standbys.
    pub(crate) fn try_writes_of_postgres(
        &self,
        members: [&str; 3],
        psql: &str,
        service: &str,
        pause: f32,
    ) {
        let alone = "PGOPTIONS='-c synchronous_commit=local -c statement_timeout=1s'";
        for pod in members {
            let write = format!(
                "INSERT INTO tried VALUES ('{pod}') RETURNING extract(epoch FROM \
                 clock_timestamp());"
            );
            let cases = format!(
                "*read-only*) echo $EPOCHREALTIME {pod} 1 ;; [0-9]*.*[0-9]) echo $line {pod} 0 ;;"
            );
            self.try_writes_on(
                &format!("{alone} {psql} -h {pod}.{service}"),
                &write,
                pause,
                &cases,
            );
        }
    }

    /// Returns the lines of `/tmp/seen`, sorted by time, without the time.
    pub(crate) fn seen(&self) -> String {
        self.run("touch /tmp/seen; sort -sn /tmp/seen | sed 's/^[0-9.]* //'")
    }

    /// Returns the numbers in `/tmp/acknowledged`.
    pub(crate) fn acknowledged(&self) -> BTreeSet<u64> {
        self.run("touch /tmp/acknowledged; cat /tmp/acknowledged")
            .lines()
            .map(|line| line.parse().expect("a number"))
            .collect()
    }

    /// Waits until clients have written this number of rows more.
    #[track_caller]
    pub(crate) fn until_written(&self, more: usize) {
        self.run(&format!(
            "touch /tmp/acknowledged; before=$(wc -l </tmp/acknowledged); until (($(wc -l \
             </tmp/acknowledged) >= before + {more})); do ((SECONDS < {})) || {{ echo 'clients do \
             not write' >&2; exit 1; }}; sleep 0.3; done",
            WAIT_TIMEOUT.as_secs()
        ));
    }

    /// Stops all loops. The next ones need the end of these, unless one of them waits for a dead
    /// server.
    pub(crate) fn end(&self) {
        self.run(
            "touch /tmp/end; for _ in {1..100}; do compgen -G '/tmp/loop-*' || { rm /tmp/end; \
             break; }; sleep 0.1; done",
        );
    }

    /// Stops all loops. Proves that these members have every acknowledged write, which `read`
    /// returns as lines of numbers, and that one member at a time accepted writes, also `tried`.
    #[track_caller]
    pub(crate) fn end_without_loss(
        &self,
        tried: &str,
        members: &[&str],
        read: &dyn Fn(&str) -> String,
    ) -> String {
        self.end();
        let (acknowledged, seen) = (self.acknowledged(), self.seen());
        assert!(
            seen.lines().any(|line| line == format!("{tried} 0")),
            "{tried} never accepted writes: {seen}"
        );
        assert_eq!(find_split_brain(&seen), None);
        for member in members {
            let there: BTreeSet<u64> = read(member)
                .lines()
                .filter_map(|line| line.parse().ok())
                .collect();
            let lost: Vec<_> = acknowledged.difference(&there).collect();
            assert!(
                lost.is_empty(),
                "{member} lost {lost:?} of {}",
                acknowledged.len()
            );
        }
        format!(
            "all {} acknowledged writes exist, and {} test writes found one writable member at a \
             time",
            acknowledged.len(),
            seen.lines().count()
        )
    }
}

/// Finds two members that were writable at the same time, in the output of
/// [`BackgroundLoops::seen`]: one accepted a write between two writes of the other.
pub(crate) fn find_split_brain(seen: &str) -> Option<String> {
    let polls: Vec<(&str, bool)> = seen
        .lines()
        .filter_map(|line| line.split_once(' '))
        .map(|(pod, read_only)| (pod, read_only == "0"))
        .collect();
    let (mut last, mut found) = (BTreeMap::new(), None);
    for (at, (pod, writable)) in polls.iter().enumerate() {
        if let Some((before, true)) = last.insert(*pod, (at, *writable)).filter(|_| *writable) {
            let between = polls[before..at]
                .iter()
                .find(|(other, writable)| other != pod && *writable);
            found = found
                .or(between
                    .map(|(other, _)| format!("{pod} and {other}, at {at} of {}", polls.len())));
        }
    }
    found
}

#[test]
fn two_writable_members_at_the_same_time_are_detected() {
    assert_eq!(
        find_split_brain("a 0\nb 1\na 0\nb 1\na 1\nb 0\na 1\nb 0\n"),
        None
    );
    assert_eq!(find_split_brain("a 0\nb 0\na 1\nb 0\n"), None);
    assert!(find_split_brain("a 0\nb 0\na 0\n").is_some());
}
