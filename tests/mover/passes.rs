//! Which files a pass reads and sends, that no change is missed, and what a final pass refuses.

use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kubectl_stateful::mover::event::{ChangeRule, FaultKind};
use kubectl_stateful::mover::request::{Extent, WRITE_SECONDS};

use crate::support::compare::{allocated, assert_equal};
use crate::support::disk::Disk;
use crate::support::pair::Pair;
use crate::support::random::Random;

const BLOCK: u64 = 128 * 1024;

/// A pair whose source is on a file system on whose file times and holes the mover relies.
fn on_ext4() -> (Disk, Pair) {
    let (disk, mut pair) = (Disk::new(32, &["-b", "4096", "-I", "256"]), Pair::new());
    pair.source = disk.path();
    (disk, pair)
}

fn write(path: &Path, at: u64, bytes: &[u8]) {
    OpenOptions::new()
        .write(true)
        .open(path)
        .unwrap()
        .write_all_at(bytes, at)
        .unwrap();
}

/// Changes a file but keeps its modification time.
fn write_secretly(path: &Path, at: u64, bytes: &[u8]) {
    let before = fs::metadata(path).unwrap().modified().unwrap();
    write(path, at, bytes);
    File::open(path).unwrap().set_modified(before).unwrap();
}

#[test]
#[ignore = "needs root"]
fn a_later_pass_reads_only_changed_files_and_sends_only_changed_blocks() {
    let (_disk, pair) = on_ext4();
    let mut random = Random::new(1);
    for name in ["a", "b", "c"] {
        fs::write(pair.source.join(name), random.bytes(2_000_000)).unwrap();
    }
    // Files that changed up to three seconds before a pass are read again.
    std::thread::sleep(Duration::from_millis(3_100));
    let first = pair.live().unwrap();
    assert_eq!(
        (first.files_read, first.bytes_read, first.bytes_sent),
        (3, 6_000_000, 6_000_000)
    );
    let second = pair.live().unwrap();
    assert_eq!(
        (second.files_read, second.bytes_read, second.bytes_sent),
        (0, 0, 0)
    );
    write(&pair.source.join("b"), 3 * BLOCK + 5, b"changed");
    let third = pair.live().unwrap();
    assert_eq!(
        (third.files_read, third.bytes_read, third.bytes_sent),
        (1, 2_000_000, BLOCK)
    );
    write_secretly(
        &pair.source.join("c"),
        10,
        b"changed with the same modification time",
    );
    let last = pair.last().unwrap();
    assert_eq!((last.files_changed, last.bytes_sent), (1, BLOCK));
    // All blocks were sent, and none was read back until the final pass.
    assert_eq!(last.bytes_verified, 6_000_000);
    assert_equal(&pair.source, &pair.target, "after the last pass");
    assert_eq!(pair.last().unwrap().bytes_verified, 0);
}

#[test]
fn writes_right_after_a_pass_are_not_missed() {
    let pair = Pair::new();
    let path = pair.source.join("table");
    fs::write(&path, vec![0; 300_000]).unwrap();
    for round in 0..5_u8 {
        pair.live().unwrap();
        write_secretly(&path, 200_000, &[round + 1; 8_192]);
    }
    pair.last().unwrap();
    assert_equal(&pair.source, &pair.target, "same size, same times");
}

#[test]
fn a_source_in_use_is_copied_and_the_final_pass_makes_both_sides_equal() {
    let pair = Pair::new();
    let mut random = Random::new(3);
    for number in 0..20 {
        fs::write(pair.source.join(number.to_string()), random.bytes(400_000)).unwrap();
    }
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| churn(&pair.source, &stop));
        for _ in 0..4 {
            pair.live().unwrap();
        }
        let (kind, message) = pair.last().unwrap_err();
        assert_eq!(kind, FaultKind::Changing, "{message}");
        stop.store(true, Ordering::Relaxed);
    });
    pair.last().unwrap();
    assert_equal(&pair.source, &pair.target, "after the writer stopped");
}

/// Writes, truncates, renames and replaces files like a database.
fn churn(volume: &Path, stop: &AtomicBool) {
    let mut random = Random::new(4);
    while !stop.load(Ordering::Relaxed) {
        let path = volume.join(random.below(20).to_string());
        match random.below(5) {
            0 => _ = fs::rename(&path, volume.join(random.below(20).to_string())),
            1 => _ = fs::remove_file(&path),
            2 => fs::write(&path, random.bytes(300_000)).unwrap(),
            3 => {
                _ = File::options()
                    .write(true)
                    .open(&path)
                    .map(|file| file.set_len(random.next() % 500_000).unwrap());
            }
            _ => {
                _ = File::options()
                    .write(true)
                    .open(&path)
                    .map(|file| file.write_all_at(b"page", 70_000).unwrap());
            }
        }
        fs::write(volume.join("log"), random.bytes(1_000)).unwrap();
    }
}

#[test]
fn without_an_index_the_hashes_come_from_the_target_and_nothing_is_sent_twice() {
    let pair = Pair::new();
    let mut random = Random::new(5);
    fs::write(pair.source.join("a"), random.bytes(3_000_000)).unwrap();
    File::create(pair.source.join("hole"))
        .unwrap()
        .set_len(1 << 28)
        .unwrap();
    pair.live().unwrap();
    fs::remove_file(&pair.index).unwrap();
    let again = pair.live().unwrap();
    assert_eq!((again.files_read, again.bytes_sent), (2, 0));
    fs::write(&pair.index, b"not an index").unwrap();
    assert_eq!(pair.live().unwrap().bytes_sent, 0);
    pair.last().unwrap();
    assert_equal(&pair.source, &pair.target, "without an index");
}

/// A write that takes long changes the file after a pass has read it, but not its times.
#[test]
fn a_file_is_read_again_while_its_last_write_may_be_unfinished() {
    let mut pair = Pair::new();
    fs::write(pair.source.join("a"), Random::new(9).bytes(500_000)).unwrap();
    std::thread::sleep(Duration::from_millis(3_100));
    pair.live().unwrap();
    pair.write_seconds = WRITE_SECONDS;
    assert_eq!(pair.live().unwrap().files_read, 1);
}

#[test]
fn an_index_of_another_target_is_not_used() {
    let pair = Pair::new();
    fs::write(pair.source.join("a"), Random::new(6).bytes(500_000)).unwrap();
    std::thread::sleep(Duration::from_millis(3_100));
    pair.live().unwrap();
    fs::remove_dir_all(&pair.target).unwrap();
    fs::create_dir(&pair.target).unwrap();
    pair.last().unwrap();
    assert_equal(&pair.source, &pair.target, "an empty target");
    fs::write(pair.target.join("a"), vec![1; 500_000]).unwrap();
    pair.last().unwrap();
    assert_equal(&pair.source, &pair.target, "another content");
}

#[test]
fn corrupted_blocks_on_the_target_are_found_and_sent_again() {
    let pair = Pair::new();
    fs::write(pair.source.join("a"), Random::new(7).bytes(1_000_000)).unwrap();
    pair.live().unwrap();
    write_secretly(&pair.target.join("a"), 600_000, b"corrupt");
    let (kind, message) = pair.verify(Extent::Unverified).unwrap_err();
    assert_eq!(kind, FaultKind::Mismatch);
    assert!(message.starts_with("1 blocks of 1 files"), "{message}");
    let repair = pair.live().unwrap();
    assert_eq!(repair.bytes_sent, BLOCK);
    assert_eq!(
        pair.verify(Extent::Unverified).unwrap().bytes_verified,
        BLOCK
    );
    // Corrupted after the verification: only reading everything finds it.
    write_secretly(&pair.target.join("a"), 10, b"corrupt again");
    assert_eq!(pair.verify(Extent::Unverified).unwrap().bytes_verified, 0);
    assert_eq!(
        pair.verify(Extent::Full).unwrap_err().0,
        FaultKind::Mismatch
    );
    let last = pair.last().unwrap();
    assert_eq!(last.bytes_sent, BLOCK);
    assert_equal(&pair.source, &pair.target, "after the repair");
}

#[test]
fn the_final_pass_repairs_corrupted_blocks() {
    let pair = Pair::new();
    fs::write(pair.source.join("a"), Random::new(8).bytes(1_000_000)).unwrap();
    std::thread::sleep(Duration::from_millis(3_100));
    pair.live().unwrap();
    write_secretly(&pair.target.join("a"), 600_000, b"corrupt");
    let last = pair.last().unwrap();
    assert_eq!(
        last.blocks_repaired,
        u64::from(last.rule == ChangeRule::Times),
        "{last:?}"
    );
    assert_equal(&pair.source, &pair.target, "after the repair");
}

#[test]
fn verification_requires_a_completed_pass() {
    let pair = Pair::new();
    assert_eq!(pair.verify(Extent::Full).unwrap_err().0, FaultKind::Request);
}

#[test]
fn holes_stay_holes_and_written_zeros_stay_allocated() {
    let pair = Pair::new();
    let file = File::create(pair.source.join("sparse")).unwrap();
    file.set_len(1 << 29).unwrap();
    file.write_all_at(b"x", 1 << 28).unwrap();
    fs::write(pair.source.join("zeros"), vec![0; 1 << 20]).unwrap();
    pair.live().unwrap();
    assert!(allocated(&pair.target.join("sparse")) <= 2 * BLOCK);
    assert!(allocated(&pair.target.join("zeros")) >= 1 << 20);
    // A new hole on the source becomes a hole on the target.
    let flags = rustix::fs::FallocateFlags::PUNCH_HOLE | rustix::fs::FallocateFlags::KEEP_SIZE;
    rustix::fs::fallocate(
        File::options()
            .write(true)
            .open(pair.source.join("zeros"))
            .unwrap(),
        flags,
        0,
        1 << 19,
    )
    .unwrap();
    pair.last().unwrap();
    assert!(allocated(&pair.target.join("zeros")) <= (1 << 19) + BLOCK);
    assert_eq!(
        fs::metadata(pair.target.join("sparse")).unwrap().size(),
        1 << 29
    );
}

#[test]
#[ignore = "needs root"]
fn holes_take_no_space_in_the_index() {
    let (_disk, pair) = on_ext4();
    File::create(pair.source.join("sparse"))
        .unwrap()
        .set_len(64 << 30)
        .unwrap();
    pair.live().unwrap();
    // A hash for each block would take 8 MiB.
    assert!(fs::metadata(&pair.index).unwrap().len() < 10_000);
}

#[test]
fn a_lost_and_found_that_the_source_lacks_is_removed_unless_it_has_files() {
    for has_files in [false, true] {
        let pair = Pair::new();
        let directory = pair.target.join("lost+found");
        fs::create_dir(&directory).unwrap();
        if has_files {
            fs::write(directory.join("#12"), b"recovered").unwrap();
        }
        pair.last().unwrap();
        assert_eq!(directory.exists(), has_files);
    }
}

#[test]
fn nothing_is_written_through_a_link_and_lost_and_found_is_not_touched() {
    let pair = Pair::new();
    let outside = tempfile::TempDir::new().unwrap();
    fs::write(outside.path().join("kept"), b"kept").unwrap();
    for name in ["d", "lost+found"] {
        fs::create_dir(pair.source.join(name)).unwrap();
        fs::write(pair.source.join(name).join("kept"), b"from the source").unwrap();
    }
    fs::write(pair.source.join("f"), b"from the source").unwrap();
    std::os::unix::fs::symlink(outside.path(), pair.target.join("d")).unwrap();
    std::os::unix::fs::symlink(outside.path().join("kept"), pair.target.join("f")).unwrap();
    fs::create_dir(pair.target.join("lost+found")).unwrap();
    fs::write(pair.target.join("lost+found/found"), b"of the target").unwrap();
    pair.last().unwrap();
    assert_eq!(fs::read(outside.path().join("kept")).unwrap(), b"kept");
    assert_eq!(
        fs::read(pair.target.join("lost+found/found")).unwrap(),
        b"of the target"
    );
    assert_equal(&pair.source, &pair.target, "links replaced");
}

#[test]
fn the_bandwidth_limit_applies_only_while_the_source_is_in_use() {
    let mut pair = Pair::new();
    pair.bytes_per_second = Some(2_000_000);
    fs::write(pair.source.join("a"), Random::new(9).bytes(3_000_000)).unwrap();
    let outcome = pair.live().unwrap();
    assert!(outcome.seconds.copy > 1.2, "{outcome:?}");
    // With this limit it would take a month.
    pair.bytes_per_second = Some(1);
    assert_eq!(pair.last().unwrap().bytes_read, 3_000_000);
}

#[test]
fn a_full_verification_reads_both_volumes_whatever_the_file_times_are() {
    let pair = Pair::new();
    fs::write(pair.source.join("a"), Random::new(10).bytes(1_000_000)).unwrap();
    std::thread::sleep(Duration::from_millis(3_100));
    pair.last().unwrap();
    write_secretly(&pair.target.join("a"), 600_000, b"corrupt");
    let last = pair.last_with_full_verification().unwrap();
    assert!(
        last.bytes_read >= 1_000_000 && last.blocks_repaired == 1,
        "{last:?}"
    );
    assert_equal(&pair.source, &pair.target, "after the repair");
}
