//! Full disks, files of other users, mount points.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::process::Command;

use kubectl_stateful::mover::event::{Event, FaultKind};
use kubectl_stateful::mover::request::TakeOwnership;

use crate::support::compare::{allocated, assert_equal};
use crate::support::disk::{Disk, run};
use crate::support::pair::{Pair, User};
use crate::support::random::Random;
use crate::support::tree::Tree;

/// User ID of `nobody` on most systems.
const NOBODY: u32 = 65_534;

#[test]
#[ignore = "needs root"]
fn a_target_that_is_too_small_is_refused_before_any_write() {
    let disk = Disk::new(16, &[]);
    let mut pair = Pair::new();
    pair.target = disk.path();
    fs::write(pair.source.join("a"), Random::new(41).bytes(24 << 20)).unwrap();
    let (kind, message) = pair.live().unwrap_err();
    assert_eq!(kind, FaultKind::NoSpace, "{message}");
    assert!(!pair.target.join("a").exists());
    assert!(pair.target.join("lost+found").exists());
    fs::remove_file(pair.source.join("a")).unwrap();
    pair.last().unwrap();
    // Empty files need inodes, too.
    let few = Disk::new(16, &["-N", "64"]);
    pair.target = few.path();
    (0..100).for_each(|number| fs::write(pair.source.join(number.to_string()), b"").unwrap());
    let (kind, message) = pair.live().unwrap_err();
    assert!(
        kind == FaultKind::NoSpace && message.contains("inodes"),
        "{message}"
    );
}

#[test]
#[ignore = "needs root"]
fn a_disk_that_fills_up_fails_the_copy_and_it_continues_with_free_space() {
    let disk = Disk::new(64, &[]);
    let mut pair = Pair::new();
    pair.target = disk.path().join("volume");
    fs::create_dir(&pair.target).unwrap();
    fs::write(pair.source.join("a"), Random::new(42).bytes(20 << 20)).unwrap();
    let (receiver, sender) = pair.start_slow_copy("a");
    let filler = disk.path().join("filler");
    let written = fs::write(&filler, vec![1; 60 << 20]);
    assert!(written.is_err(), "the disk is larger than it should be");
    let ended = sender.end();
    assert!(
        matches!(
            ended,
            Some(Event::Failed {
                kind: FaultKind::NoSpace,
                ..
            })
        ),
        "{ended:?}"
    );
    assert!(matches!(
        receiver.end(),
        Some(Event::Failed {
            kind: FaultKind::NoSpace,
            ..
        })
    ));
    fs::remove_file(filler).unwrap();
    // The kernel frees the blocks of a deleted file with a delay.
    let mended = (0..100).find_map(|_| match pair.last() {
        Err((FaultKind::NoSpace, _)) => {
            std::thread::sleep(std::time::Duration::from_millis(100));
            None
        }
        ended => Some(ended),
    });
    mended.expect("free space within 10 s").unwrap();
    assert_equal(&pair.source, &pair.target, "after space was freed");
}

#[test]
#[ignore = "needs root"]
fn another_file_system_inside_the_volume_is_refused() {
    let pair = Pair::new();
    let inner = pair.source.join("inner");
    fs::create_dir(&inner).unwrap();
    run("mount", &["-t", "tmpfs", "none", inner.to_str().unwrap()]);
    let refused = pair.live();
    run("umount", &["--lazy", inner.to_str().unwrap()]);
    let (kind, message) = refused.unwrap_err();
    assert_eq!(kind, FaultKind::Unsupported, "{message}");
    pair.last().unwrap();
}

/// Changes the owner of both volumes to an unprivileged user who also runs the movers.
fn unprivileged(pair: &mut Pair) {
    let place = pair.index.parent().unwrap();
    for path in [place, &pair.source, &pair.target] {
        std::os::unix::fs::chown(path, Some(NOBODY), Some(NOBODY)).unwrap();
    }
    let program = place.join("mover");
    // Copied by another process: a test that starts a program at this moment would inherit a
    // descriptor open for writing, and the copy could not be executed.
    run("cp", &[crate::PROGRAM, program.to_str().unwrap()]);
    pair.user = Some(User {
        id: NOBODY,
        program,
    });
}

#[test]
#[ignore = "needs root"]
fn a_new_disk_keeps_its_lost_and_found_only_if_the_source_has_one() {
    for (source_has_one, is_root) in [(false, true), (false, false), (true, true), (true, false)] {
        let disk = Disk::new(16, &[]);
        let mut pair = Pair::new();
        pair.target = disk.path();
        fs::write(pair.source.join("meta.properties"), b"version=1").unwrap();
        if source_has_one {
            fs::create_dir(pair.source.join("lost+found")).unwrap();
        }
        if !is_root {
            unprivileged(&mut pair);
            give(&pair.source);
        }
        assert!(pair.target.join("lost+found").exists());
        pair.live().unwrap();
        pair.last().unwrap();
        assert_eq!(pair.target.join("lost+found").exists(), source_has_one);
        assert_equal(&pair.source, &pair.target, "a new disk");
    }
}

fn give(path: &Path) {
    run(
        "chown",
        &["-hR", &format!("{NOBODY}:{NOBODY}"), path.to_str().unwrap()],
    );
}

#[test]
#[ignore = "needs root"]
fn without_root_files_of_one_owner_are_copied_whatever_their_modes() {
    let mut pair = Pair::new();
    unprivileged(&mut pair);
    fs::create_dir(pair.source.join("closed")).unwrap();
    fs::write(
        pair.source.join("closed/read-only"),
        Random::new(43).bytes(300_000),
    )
    .unwrap();
    fs::hard_link(
        pair.source.join("closed/read-only"),
        pair.source.join("linked"),
    )
    .unwrap();
    fs::set_permissions(
        pair.source.join("linked"),
        fs::Permissions::from_mode(0o400),
    )
    .unwrap();
    fs::set_permissions(
        pair.source.join("closed"),
        fs::Permissions::from_mode(0o500),
    )
    .unwrap();
    give(&pair.source);
    pair.live().unwrap();
    assert_equal(&pair.source, &pair.target, "first pass");
    fs::write(pair.source.join("closed/read-only"), b"changed").unwrap();
    fs::write(pair.source.join("closed/new"), b"new").unwrap();
    give(&pair.source);
    pair.last().unwrap();
    assert_equal(&pair.source, &pair.target, "last pass");
}

#[test]
#[ignore = "needs root"]
fn without_root_the_root_directory_of_a_volume_may_belong_to_root() {
    let mut pair = Pair::new();
    unprivileged(&mut pair);
    let volumes = [pair.source.clone(), pair.target.clone()];
    let roots = |path: &Path, group: u32| {
        std::os::unix::fs::chown(path, Some(0), Some(group)).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o2775)).unwrap();
    };
    for volume in &volumes {
        roots(volume, NOBODY);
    }
    let own = |name: &str, content: &[u8]| {
        fs::write(pair.source.join(name), content).unwrap();
        give(&pair.source.join(name));
    };
    own("data", b"first");
    pair.live().unwrap();
    own("data", b"second");
    own("more", b"new");
    pair.last().unwrap();
    // Only root can set the times of the volume's root directory.
    run(
        "touch",
        &[
            "-r",
            volumes[0].to_str().unwrap(),
            volumes[1].to_str().unwrap(),
        ],
    );
    assert_equal(&pair.source, &pair.target, "last pass");
    // Each provisioner has its own mode.
    fs::set_permissions(&pair.source, fs::Permissions::from_mode(0o2777)).unwrap();
    pair.live().unwrap();
    pair.last().unwrap();
    roots(&pair.target, NOBODY - 1);
    let (kind, message) = pair.live().unwrap_err();
    assert_eq!(
        (kind, message.contains(". belongs to owner 0")),
        (FaultKind::Owner, true),
        "{message}"
    );
}

#[test]
#[ignore = "needs root"]
fn without_root_mount_points_get_the_own_user_and_other_files_only_on_request() {
    let mut pair = Pair::new();
    unprivileged(&mut pair);
    let source = pair.source.join("sub-path");
    let target = pair.target.join("sub-path");
    let copied = |name: &str| {
        let found = fs::metadata(target.join(name)).unwrap();
        (found.uid(), found.gid(), found.mode() & 0o7777)
    };
    let write_as_root = |name: &str, content: &str, mode: u32| {
        fs::write(source.join(name), content).unwrap();
        fs::set_permissions(source.join(name), fs::Permissions::from_mode(mode)).unwrap();
    };
    fs::create_dir(&source).unwrap();
    fs::set_permissions(&source, fs::Permissions::from_mode(0o2777)).unwrap();
    write_as_root("mounted.conf", "", 0o644);
    pair.live().unwrap();
    pair.last().unwrap();
    assert_eq!(copied("."), (NOBODY, NOBODY, 0o2777));
    assert_eq!(copied("mounted.conf"), (NOBODY, NOBODY, 0o644));

    write_as_root("program", "text", 0o4755);
    assert_eq!(pair.live().unwrap_err().0, FaultKind::Owner);
    pair.take_ownership = TakeOwnership::All;
    pair.last().unwrap();
    assert_eq!(copied("program"), (NOBODY, NOBODY, 0o755));
    assert_eq!(fs::read(target.join("program")).unwrap(), b"text");
}

#[test]
#[ignore = "needs root"]
fn without_root_a_copy_returns_into_a_mount_point_of_root() {
    let mut pair = Pair::new();
    unprivileged(&mut pair);
    fs::create_dir(pair.source.join("sub-path")).unwrap();
    fs::write(pair.source.join("sub-path/table"), b"saved").unwrap();
    give(&pair.source);
    let target = pair.target.join("sub-path");
    fs::create_dir(&target).unwrap();
    fs::set_permissions(&target, fs::Permissions::from_mode(0o777)).unwrap();

    pair.last().unwrap();
    assert_eq!(fs::read(target.join("table")).unwrap(), b"saved");
    assert_eq!(fs::metadata(&target).unwrap().uid(), 0);
}

#[test]
#[ignore = "needs root"]
fn a_file_that_cannot_be_read_or_given_away_fails_the_pass() {
    let mut pair = Pair::new();
    unprivileged(&mut pair);
    fs::write(pair.source.join("of-root"), b"secret").unwrap();
    let (kind, message) = pair.live().unwrap_err();
    assert_eq!(kind, FaultKind::Owner, "{message}");
    assert!(message.contains("of-root belongs to owner 0"), "{message}");
    give(&pair.source);
    fs::set_permissions(
        pair.source.join("of-root"),
        fs::Permissions::from_mode(0o000),
    )
    .unwrap();
    let (kind, message) = pair.live().unwrap_err();
    assert_eq!(
        (kind, message.contains("cannot read of-root")),
        (FaultKind::Permission, true),
        "{message}"
    );
    fs::create_dir(pair.source.join("closed")).unwrap();
    give(&pair.source);
    fs::set_permissions(
        pair.source.join("of-root"),
        fs::Permissions::from_mode(0o600),
    )
    .unwrap();
    fs::set_permissions(
        pair.source.join("closed"),
        fs::Permissions::from_mode(0o000),
    )
    .unwrap();
    let (kind, message) = pair.live().unwrap_err();
    assert_eq!(
        (kind, message.contains("cannot list closed")),
        (FaultKind::Permission, true),
        "{message}"
    );
}

#[test]
#[ignore = "needs root"]
fn a_target_that_cannot_store_the_times_is_found_before_the_final_pass() {
    let disk = Disk::new(16, &["-I", "128"]);
    let mut pair = Pair::new();
    pair.target = disk.path();
    let time = std::time::UNIX_EPOCH + std::time::Duration::new(1_000_000, 5);
    fs::File::create(pair.source.join("a"))
        .unwrap()
        .set_modified(time)
        .unwrap();
    pair.live().unwrap();
    let (kind, message) = pair.live().unwrap_err();
    assert!(
        kind == FaultKind::Mismatch && message.contains("a: modification time"),
        "{message}"
    );
}

#[test]
#[ignore = "needs root"]
fn holes_are_found_by_reading_on_other_file_systems() {
    let disk = Disk::in_memory();
    let mut pair = Pair::new();
    pair.source = disk.path();
    // The file system reports these zeros as data.
    fs::write(
        pair.source.join("a"),
        [vec![0; 1 << 20], vec![1; 1000]].concat(),
    )
    .unwrap();
    assert_eq!(pair.last().unwrap().bytes_sent, 1000);
    assert!(allocated(&pair.target.join("a")) < 1 << 20);
    assert_eq!(
        fs::read(pair.target.join("a")).unwrap(),
        fs::read(pair.source.join("a")).unwrap()
    );
}

#[test]
#[ignore = "needs root"]
fn a_failing_source_disk_is_reported_as_unreadable() {
    let disk = Disk::new(64, &["-O", "^has_journal"]);
    let mut pair = Pair::new();
    pair.source = disk.path();
    fs::write(pair.source.join("table"), Random::new(43).bytes(40 << 20)).unwrap();
    pair.live().unwrap();
    let table = fs::File::open(pair.source.join("table")).unwrap();
    rustix::fs::fadvise(table, 0, None, rustix::fs::Advice::DontNeed).unwrap();
    let device = Command::new("findmnt")
        .args(["-no", "SOURCE"])
        .arg(disk.path())
        .output()
        .unwrap()
        .stdout;
    fs::File::options()
        .write(true)
        .open(disk.place.path().join("image"))
        .unwrap()
        .set_len(24 << 20)
        .unwrap();
    run(
        "losetup",
        &["--set-capacity", String::from_utf8(device).unwrap().trim()],
    );
    let (kind, message) = pair.last_with_full_verification().unwrap_err();
    assert!(
        kind == FaultKind::Unreadable && message.contains("cannot read table"),
        "{kind:?}: {message}"
    );
}

#[test]
#[ignore = "needs root"]
fn a_large_random_tree_is_copied_between_two_disks() {
    let (from, to) = (Disk::new(256, &[]), Disk::new(256, &[]));
    let mut pair = Pair::new();
    (pair.source, pair.target) = (from.path(), to.path());
    let mut random = Random::new(44);
    let mut tree = Tree::new(&pair.source);
    tree.grow(&mut random, 300);
    pair.live().unwrap();
    tree.change(&mut random, 100);
    pair.last().unwrap();
    assert_equal(&pair.source, &pair.target, "two disks");
}

#[test]
#[ignore = "needs root"]
fn without_root_the_top_of_a_volume_keeps_its_owner_only_on_request() {
    let mut pair = Pair::new();
    unprivileged(&mut pair);
    fs::write(pair.source.join("table"), b"saved").unwrap();
    give(&pair.source);
    std::os::unix::fs::chown(&pair.target, Some(0), Some(0)).unwrap();
    fs::set_permissions(&pair.target, fs::Permissions::from_mode(0o777)).unwrap();
    assert!(pair.last().is_err());

    pair.keeps_root = true;
    pair.last().unwrap();
    assert_eq!(fs::read(pair.target.join("table")).unwrap(), b"saved");
    assert_eq!(fs::metadata(&pair.target).unwrap().uid(), 0);
}
