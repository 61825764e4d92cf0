//! Frames survive encoding and decoding. Truncated or changed frames are refused, or decode to
//! another frame, without a panic.

use super::{ExistingFile, Frame, Portion, Purpose};
use crate::clock::Time;
use crate::entry::{Entry, Kind, Metadata, Node};
use crate::event::FaultKind;
use crate::fault::Fault;
use crate::request::PassKind;

fn entries() -> Vec<Entry> {
    let metadata = Metadata {
        mode: 0o4755,
        owner: 999,
        group: 4_294_967_294,
        accessed: Time {
            seconds: -1,
            nanoseconds: 999_999_999,
        },
        modified: Time {
            seconds: 1 << 40,
            nanoseconds: 1,
        },
        attributes: vec![
            (b"user.a".to_vec(), Vec::new()),
            (b"user.b".to_vec(), vec![0; 300]),
        ],
    };
    let kinds = [
        Kind::Directory,
        Kind::File {
            size: 1 << 50,
            first_link: None,
        },
        Kind::File {
            size: 0,
            first_link: Some(1),
        },
        Kind::Symlink {
            target: b"/pg_wal\xff".to_vec(),
        },
        Kind::Fifo,
        Kind::Device {
            node: Node::Character,
            major: 1,
            minor: 3,
        },
        Kind::Device {
            node: Node::Block,
            major: 7,
            minor: 0,
        },
        Kind::Socket,
    ];
    kinds
        .map(|kind| Entry {
            path: b"a/\xf0\n".to_vec(),
            kind,
            metadata: metadata.clone(),
        })
        .into()
}

fn frames() -> Vec<Frame<'static>> {
    vec![
        Frame::Hello {
            version: "1.2.3".to_owned(),
            stream: 3,
        },
        Frame::Failed(Fault::new(FaultKind::Io, "cannot write base/1")),
        Frame::Failed(Fault::new(FaultKind::Request, "")),
        Frame::Begin {
            purpose: Purpose::Copy(PassKind::Live),
            allocated: 1,
            inodes: 2,
            has_lost_and_found: true,
        },
        Frame::Begin {
            purpose: Purpose::Copy(PassKind::Final),
            allocated: u64::MAX,
            inodes: 0,
            has_lost_and_found: false,
        },
        Frame::Begin {
            purpose: Purpose::Verify,
            allocated: 0,
            inodes: 0,
            has_lost_and_found: false,
        },
        Frame::Entries(entries()),
        Frame::Listed,
        Frame::Existing(vec![
            ExistingFile {
                file: 1,
                size: 2,
                modified: Time {
                    seconds: 3,
                    nanoseconds: 4
                }
            };
            3
        ]),
        Frame::Reconciled { removed: 12 },
        Frame::RequestHashes {
            file: 1,
            blocks: 2..3,
        },
        Frame::Hashes(vec![[1; 16], [2; 16]]),
        Frame::Block {
            file: 1,
            index: 2,
            parts: vec![0..4, 8..12],
            bytes: b"12345678",
        },
        Frame::Holes {
            file: 1,
            blocks: 0..u32::MAX,
        },
        Frame::Written,
        Frame::Settle {
            sync_each_file: true,
        },
        Frame::Settled,
        Frame::Verify(vec![Portion {
            path: b"a".to_vec(),
            size: 1,
            first: 0,
            hashes: vec![[9; 16]],
        }]),
        Frame::Verified(vec![(0, 7)]),
        Frame::Check,
        Frame::Checked {
            count: 2,
            examples: vec!["a: mode".to_owned()],
        },
        Frame::Bye,
    ]
}

#[test]
fn frames_survive_encoding_and_decoding() {
    for frame in frames() {
        let mut bytes = vec![7];
        frame.encode(&mut bytes);
        assert_eq!(
            bytes[1..5],
            u32::try_from(bytes.len() - 5).unwrap().to_le_bytes()
        );
        assert_eq!(Frame::decode(&bytes[5..]).unwrap(), frame);
    }
}

#[test]
fn truncated_frames_are_refused_and_changed_bytes_cause_no_panic() {
    for frame in frames() {
        let mut bytes = Vec::new();
        frame.encode(&mut bytes);
        let values = &bytes[4..];
        for length in 0..values.len() {
            assert!(
                Frame::decode(&values[..length]).is_err(),
                "{frame:?} cut to {length}"
            );
        }
        for at in 0..values.len() {
            let mut changed = values.to_vec();
            changed[at] ^= 0xff;
            drop(Frame::decode(&changed));
        }
    }
}
