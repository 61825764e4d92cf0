//! Random trees and random changes to them.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::{FileExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, FileType, Mode, XattrFlags, mknodat};

use super::random::Random;

/// The block size of the mover. File sizes around its multiples are the edge cases.
const BLOCK: usize = 128 * 1024;

/// A volume whose contents change.
pub(crate) struct Tree {
    root: PathBuf,
    directories: Vec<PathBuf>,
    files: Vec<PathBuf>,
    others: Vec<PathBuf>,
    is_root: bool,
    made: usize,
}

impl Tree {
    pub(crate) fn new(root: &Path) -> Self {
        Self {
            root: root.to_owned(),
            directories: vec![root.to_owned()],
            files: Vec::new(),
            others: Vec::new(),
            is_root: rustix::process::geteuid().is_root(),
            made: 0,
        }
    }

    /// Creates this many entries.
    pub(crate) fn grow(&mut self, random: &mut Random, entries: usize) {
        for _ in 0..entries {
            match random.below(12) {
                0 | 1 => self.directory(random),
                2..=7 => self.file(random),
                8 => self.hard_link(random),
                9 => self.symlink(random),
                10 => self.special(random),
                _ => self.socket(random),
            }
        }
        self.describe(random, entries / 2);
    }

    /// Makes this many random changes.
    pub(crate) fn change(&mut self, random: &mut Random, times: usize) {
        for _ in 0..times {
            match random.below(12) {
                0..=2 => self.overwrite(random),
                3 => self.resize(random),
                4 => self.remove(random),
                5 => self.rename(random),
                6 => self.replace(random),
                7 => self.punch(random),
                8 => self.turn_into_another_kind(random),
                9 => self.grow(random, 2),
                10 => self.unlink_a_link(random),
                _ => self.describe(random, 2),
            }
        }
    }

    fn name(&mut self, random: &mut Random) -> PathBuf {
        let holder = self.directories[random.below(self.directories.len())].clone();
        self.made += 1;
        let odd: [&[u8]; 8] = [
            b"plain",
            b" ",
            b"-rf",
            b"new\nline",
            b"\xff\xfe\x80",
            "ümlaut".as_bytes(),
            b"*?[\\",
            b"lost+found",
        ];
        let mut name = odd[random.below(odd.len())].to_vec();
        if random.once_in(20) {
            name.resize(240, b'x');
        }
        name.extend_from_slice(self.made.to_string().as_bytes());
        holder.join(OsString::from_vec(name))
    }

    fn directory(&mut self, random: &mut Random) {
        let path = self.name(random);
        fs::create_dir(&path).unwrap();
        self.directories.push(path);
    }

    fn file(&mut self, random: &mut Random) {
        let path = self.name(random);
        let file = File::create(&path).unwrap();
        let sizes = [
            0,
            1,
            4096,
            BLOCK - 1,
            BLOCK,
            BLOCK + 1,
            3 * BLOCK + 5,
            9 * BLOCK,
        ];
        let size = sizes[random.below(sizes.len())];
        file.set_len(size as u64).unwrap();
        if size > 0 {
            // The rest stays a hole.
            for _ in 0..random.below(4) {
                let at = random.below(size);
                let length = (1 + random.below(2 * BLOCK)).min(size - at);
                file.write_all_at(&random.bytes(length), at as u64).unwrap();
            }
            if random.once_in(3) {
                file.write_all_at(&vec![0; size.min(BLOCK)], 0).unwrap();
            }
        }
        self.files.push(path);
    }

    fn hard_link(&mut self, random: &mut Random) {
        if let Some(path) = self.pick(random) {
            let further = self.name(random);
            fs::hard_link(path, &further).unwrap();
            self.files.push(further);
        }
    }

    fn symlink(&mut self, random: &mut Random) {
        let path = self.name(random);
        let targets = ["/etc/passwd", "../../..", "dangling", "plain1", "\u{7f}"];
        symlink(targets[random.below(targets.len())], &path).unwrap();
        self.others.push(path);
    }

    fn special(&mut self, random: &mut Random) {
        let path = self.name(random);
        let (kind, device) = match random.below(3) {
            1 if self.is_root => (FileType::CharacterDevice, rustix::fs::makedev(1, 3)),
            2 if self.is_root => (FileType::BlockDevice, rustix::fs::makedev(7, 1_000)),
            _ => (FileType::Fifo, 0),
        };
        mknodat(CWD, &path, kind, Mode::from_raw_mode(0o640), device).unwrap();
        self.others.push(path);
    }

    fn socket(&mut self, random: &mut Random) {
        let path = self.name(random);
        mknodat(CWD, &path, FileType::Socket, Mode::from_raw_mode(0o600), 0).unwrap();
        self.others.push(path);
    }

    fn pick(&self, random: &mut Random) -> Option<PathBuf> {
        if self.files.is_empty() {
            None
        } else {
            Some(self.files[random.below(self.files.len())].clone())
        }
    }

    fn describe(&mut self, random: &mut Random, times: usize) {
        for _ in 0..times {
            let all = self.directories.len() + self.files.len();
            let at = random.below(all);
            let path = self
                .directories
                .get(at)
                .unwrap_or_else(|| &self.files[at - self.directories.len()])
                .clone();
            let is_file = at >= self.directories.len();
            if self.is_root && random.once_in(2) {
                let id = |random: &mut Random| Some(u32::try_from(random.below(70_000)).unwrap());
                std::os::unix::fs::lchown(&path, id(random), id(random)).unwrap();
            }
            let modes: &[u32] = if is_file {
                &[0o644, 0o600, 0o4755, 0o2770, 0o400, 0o444]
            } else {
                &[0o755, 0o1777, 0o2775, 0o700]
            };
            let mode = modes[random.below(modes.len())];
            // Only root may set an attribute of a read-only file.
            fs::set_permissions(&path, fs::Permissions::from_mode(0o700)).unwrap();
            let name = ["user.a", "user.kubectl", "user.empty"][random.below(3)];
            let length = random.below(3) * 100;
            rustix::fs::lsetxattr(&path, name, &random.bytes(length), XattrFlags::empty()).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            if self.is_root && random.once_in(3) {
                // Format version 2 with these entries: owner, a named user, group, mask, others.
                let entries: [(u16, u16, u32); 5] = [
                    (1, 6, u32::MAX),
                    (2, 4, 1_234),
                    (4, 4, u32::MAX),
                    (16, 6, u32::MAX),
                    (32, 0, u32::MAX),
                ];
                let mut list = 2_u32.to_le_bytes().to_vec();
                for (tag, permissions, id) in entries {
                    list.extend([tag.to_le_bytes(), permissions.to_le_bytes()].concat());
                    list.extend(id.to_le_bytes());
                }
                let kind = if is_file || random.once_in(2) {
                    "system.posix_acl_access"
                } else {
                    "system.posix_acl_default"
                };
                rustix::fs::lsetxattr(&path, kind, &list, XattrFlags::empty()).unwrap();
            }
            if random.once_in(2) {
                let time = std::time::UNIX_EPOCH
                    + std::time::Duration::new(random.next() % (1 << 31), 123_456_789);
                File::open(&path).unwrap().set_modified(time).unwrap();
            }
        }
    }

    fn opened(&self, random: &mut Random) -> Option<(File, usize)> {
        let file = OpenOptions::new()
            .write(true)
            .open(self.pick(random)?)
            .ok()?;
        let size = usize::try_from(file.metadata().unwrap().len()).unwrap();
        Some((file, size))
    }

    fn overwrite(&mut self, random: &mut Random) {
        if let Some((file, size)) = self.opened(random).filter(|(_, size)| *size > 0) {
            let at = random.below(size);
            let length = (1 + random.below(9_000)).min(size - at);
            file.write_all_at(&random.bytes(length), at as u64).unwrap();
        }
    }

    fn resize(&mut self, random: &mut Random) {
        if let Some((file, size)) = self.opened(random) {
            file.set_len(random.below(2 * size + BLOCK) as u64).unwrap();
        }
    }

    fn punch(&mut self, random: &mut Random) {
        if let Some((file, size)) = self.opened(random).filter(|(_, size)| *size > 0) {
            let at = random.below(size) as u64;
            let flags =
                rustix::fs::FallocateFlags::PUNCH_HOLE | rustix::fs::FallocateFlags::KEEP_SIZE;
            rustix::fs::fallocate(&file, flags, at, 2 * BLOCK as u64).unwrap();
        }
    }

    fn remove(&mut self, random: &mut Random) {
        if random.once_in(4) && self.directories.len() > 2 {
            let directory = self.directories[1 + random.below(self.directories.len() - 1)].clone();
            fs::remove_dir_all(&directory).unwrap();
            for list in [&mut self.directories, &mut self.files, &mut self.others] {
                list.retain(|path| !path.starts_with(&directory));
            }
        } else if !self.files.is_empty() {
            let at = random.below(self.files.len());
            fs::remove_file(self.files.swap_remove(at)).unwrap();
        }
    }

    fn rename(&mut self, random: &mut Random) {
        if !self.files.is_empty() {
            let (at, onto) = (random.below(self.files.len()), self.name(random));
            fs::rename(&self.files[at], &onto).unwrap();
            self.files[at] = onto;
        }
    }

    /// Replaces a file by renaming a new one over it, like databases do. The old one may have other
    /// hard links.
    fn replace(&mut self, random: &mut Random) {
        if let Some(path) = self.pick(random) {
            let new = self.name(random);
            fs::write(&new, random.bytes(BLOCK + 17)).unwrap();
            fs::rename(new, path).unwrap();
        }
    }

    fn turn_into_another_kind(&mut self, random: &mut Random) {
        if !self.files.is_empty() {
            let at = random.below(self.files.len());
            let path = self.files.swap_remove(at);
            fs::remove_file(&path).unwrap();
            if random.once_in(2) {
                fs::create_dir(&path).unwrap();
                self.directories.push(path);
            } else {
                symlink(
                    path.file_name()
                        .unwrap()
                        .as_bytes()
                        .escape_ascii()
                        .to_string(),
                    &path,
                )
                .unwrap();
                self.others.push(path);
            }
        } else if let Some(path) = self.others.pop() {
            fs::remove_file(&path).unwrap();
            fs::write(&path, b"a file now").unwrap();
            self.files.push(path);
        }
    }

    fn unlink_a_link(&mut self, random: &mut Random) {
        if self.others.is_empty() {
            return;
        }
        let at = random.below(self.others.len());
        let path = self.others.swap_remove(at);
        fs::remove_file(&path).unwrap();
        fs::write(&path, random.bytes(100)).unwrap();
        self.files.push(path);
    }

    /// Describes the tree for a failure message.
    pub(crate) fn describe_size(&self) -> String {
        format!(
            "{}: {} files, {} directories",
            self.root.display(),
            self.files.len(),
            self.directories.len()
        )
    }
}
