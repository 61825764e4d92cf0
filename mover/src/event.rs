//! Events of a mover: one line of JSON on stdout each. The last one is `done`, `received`,
//! `manifest` or `failed`.

use serde::{Deserialize, Serialize};

use super::request::PassKind;

/// Why a mover failed. The plugin decides by this code what to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum FaultKind {
    /// The request is malformed or cannot be carried out.
    Request,
    /// The versions differ.
    Version,
    /// Another mover uses this volume or this index.
    Busy,
    /// The other mover is unreachable, disconnected, or has the wrong key.
    Connection,
    /// The other mover sent an invalid message.
    Protocol,
    /// The target has too little free space or too few free inodes.
    NoSpace,
    /// A permission is missing on the source or on the target.
    Permission,
    /// Only root could set the owner of a file. Nothing was written.
    Owner,
    /// The volume contains something that the mover does not copy.
    Unsupported,
    /// The source changed although its writers should be stopped.
    Changing,
    /// The target differs from the data sent.
    Mismatch,
    /// The source volume has an I/O error: its disk may be failing.
    Unreadable,
    /// Any other I/O error.
    Io,
}

/// The stage of a pass or of a verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Stage {
    /// List the source.
    Scan,
    /// Create and remove entries on the target.
    Reconcile,
    /// Read files and send changed blocks.
    Copy,
    /// Set metadata on the target and sync everything to disk.
    Settle,
    /// Read back the sent blocks on the target.
    Verify,
    /// Compare the complete listings of both sides.
    Check,
}

/// How the sender finds files that changed since the last pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ChangeRule {
    /// By size, inode and times: on this file system every write updates a file's times.
    Times,
    /// By reading every file: nothing is known about the times of this file system, or a full
    /// verification was requested.
    Content,
}

/// Statistics of a volume's contents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Contents {
    /// Regular files; every name of a hard link counts.
    pub files: u64,
    /// Directories, including the root of the volume.
    pub directories: u64,
    /// Symbolic links.
    pub symlinks: u64,
    /// Named pipes.
    pub fifos: u64,
    /// Device nodes.
    pub devices: u64,
    /// Sockets. They are not copied, because they are useless without the process that created
    /// them.
    pub sockets: u64,
    /// Additional names of files with several hard links.
    pub links: u64,
    /// Sum of the file sizes, including holes; hard links count once.
    pub bytes: u64,
    /// Disk space allocated on the file system.
    pub allocated_bytes: u64,
    /// Inodes in use.
    pub inodes: u64,
    /// User IDs, ascending.
    pub owners: Vec<u32>,
    /// Group IDs, ascending.
    pub groups: Vec<u32>,
    /// Symbolic links that point outside the volume. Their targets are not copied.
    pub external_links: u64,
    /// The first few of those links.
    pub external_link_examples: Vec<String>,
}

/// Result of a pass. The amount of changes predicts how long the next pass takes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Outcome {
    /// Live or final; none for a verification.
    pub pass: Option<PassKind>,
    /// How changed files were found.
    pub rule: ChangeRule,
    /// Files that were read because they may have changed.
    pub files_read: u64,
    /// Files of which blocks were sent.
    pub files_changed: u64,
    /// Bytes read from the source.
    pub bytes_read: u64,
    /// Bytes sent.
    pub bytes_sent: u64,
    /// Bytes read back on the target and found equal.
    pub bytes_verified: u64,
    /// Blocks that differed on the target and were sent again.
    pub blocks_repaired: u64,
    /// Entries removed from the target because the source does not have them.
    pub removed: u64,
    /// Files that disappeared or changed size while they were read; the next pass reads them again.
    pub unsettled: u64,
    /// After a final pass: the fingerprint of the source, as `manifest` reports it until anything
    /// changes there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fingerprint: Option<String>,
    /// Duration of each stage.
    pub seconds: Seconds,
}

/// Duration of the stages of a pass, in seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Seconds {
    /// Listing the source; a final pass lists it a second time at its end.
    pub scan: f64,
    /// Creating and removing entries on the target.
    pub reconcile: f64,
    /// Reading and sending.
    pub copy: f64,
    /// Setting metadata and syncing to disk.
    pub settle: f64,
    /// Reading back.
    pub verify: f64,
    /// Comparing the listings.
    pub check: f64,
}

/// One event, printed as one line on stdout.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(
    tag = "event",
    rename_all = "camelCase",
    rename_all_fields = "camelCase"
)]
pub enum Event {
    /// The receiver accepts connections.
    Listening {
        /// The version of the receiver.
        version: String,
        /// The port it listens on.
        port: u16,
    },
    /// The mover is running: every 15 s, also when there is nothing else to report.
    Running,
    /// The source was listed.
    Scanned {
        /// Statistics of the source.
        contents: Contents,
        /// How changed files are found.
        rule: ChangeRule,
    },
    /// Progress, about once a second while files are read.
    Progress {
        /// The current stage.
        stage: Stage,
        /// Files finished.
        files: u64,
        /// Files to read.
        files_total: u64,
        /// Bytes finished.
        bytes: u64,
        /// Bytes in total, including holes.
        bytes_total: u64,
        /// Bytes sent.
        bytes_sent: u64,
        /// Bytes per second since the previous event.
        bytes_per_second: u64,
    },
    /// The pass or verification succeeded.
    Done(Outcome),
    /// The receiver's session succeeded.
    Received {
        /// Bytes written.
        bytes: u64,
    },
    /// The result of `manifest`.
    Manifest {
        /// Statistics of the volume.
        contents: Contents,
        /// A hash of the names, inodes, sizes and change times of all entries.
        fingerprint: String,
    },
    /// The mover failed. No event follows.
    Failed {
        /// The error code.
        kind: FaultKind,
        /// The error message, in lower case and without a final period.
        message: String,
    },
}
