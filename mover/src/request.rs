//! The request of a mover: one line of JSON on its stdin. The keys arrive there, too.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::key::{PrivateKey, PublicKey};

/// The version of this program. Both movers and the plugin must have the same.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");
/// Default number of connections that carry files.
pub const STREAMS: u32 = 4;
/// Default time that a receiver waits for its sender, in seconds.
pub const WAIT_SECONDS: u32 = 120;

/// Default for [`SendRequest::write_seconds`]: after this time, Linux reports a task that waits for
/// a disk as hung.
pub const WRITE_SECONDS: u32 = 120;

fn write_seconds() -> u32 {
    WRITE_SECONDS
}

fn streams() -> u32 {
    STREAMS
}

fn wait_seconds() -> u32 {
    WAIT_SECONDS
}

/// Whether the source may change during a pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PassKind {
    /// The source is in use: files that disappear or change during the copy are left to the next
    /// pass.
    Live,
    /// All writers are stopped: any change is an error, and everything is synced to disk and
    /// verified at the end.
    Final,
}

/// Which blocks a verification reads back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Extent {
    /// Blocks that were sent and never read back.
    #[default]
    Unverified,
    /// All blocks. A pass also reads all files of the source, whatever their times are.
    Full,
}

/// The entries of other users and groups that a receiver without root creates as its own. It
/// refuses all others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum TakeOwnership {
    /// Directories and empty files of root. The kubelet creates such a directory for a `subPath`,
    /// and the container runtime creates both for a mount inside the volume.
    #[default]
    MountPoints,
    All,
}

/// The request for the receiver.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReceiveRequest {
    /// The version of the plugin.
    pub version: String,
    /// The mount path of the target volume.
    pub root: PathBuf,
    /// The private key of this mover.
    pub key: PrivateKey,
    /// The only public key accepted from the other mover.
    pub peer: PublicKey,
    /// Address to listen on; by default any address and a free port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub listen: Option<SocketAddr>,
    /// The address of the sender. Connections from other addresses are counted separately, so they
    /// cannot block it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sender: Option<IpAddr>,
    /// How long to wait for the sender.
    #[serde(default = "wait_seconds")]
    pub wait_seconds: u32,
    /// Which entries may get another owner or group than on the source.
    #[serde(default)]
    pub take_ownership: TakeOwnership,
    /// Whether the root of the target may keep an owner that this process cannot change.
    #[serde(default)]
    pub keeps_root: bool,
}

/// The request for the sender. A verification takes the same request and reads only the index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SendRequest {
    /// The version of the plugin.
    pub version: String,
    /// The mount path of the source volume.
    pub root: PathBuf,
    /// The private key of this mover.
    pub key: PrivateKey,
    /// The only public key accepted from the other mover.
    pub peer: PublicKey,
    /// IP address and port of the receiver. A static program has no resolver for names.
    pub connect: SocketAddr,
    /// The index file, which must be outside the volume: it keeps the hashes of the blocks sent.
    pub index: PathBuf,
    /// Whether the source may change.
    pub pass: PassKind,
    /// Which blocks a verification reads back.
    #[serde(default)]
    pub verify: Extent,
    /// The number of connections that carry files.
    #[serde(default = "streams")]
    pub streams: u32,
    /// The longest time that a write to the source may take. File times change when a write begins,
    /// so a file is read again until it was read this long after its last change.
    #[serde(default = "write_seconds")]
    pub write_seconds: u32,
    /// Limit for reading from the source, in bytes per second, all connections together; no limit
    /// by default. A final pass ignores it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<u64>,
}

/// The request to describe a volume without another mover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ManifestRequest {
    /// The version of the plugin.
    pub version: String,
    /// The mount path of the volume.
    pub root: PathBuf,
}
