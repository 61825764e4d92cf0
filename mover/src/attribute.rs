//! Extended attributes, which include ACLs and capabilities.

use std::os::fd::OwnedFd;

use rustix::fs::XattrFlags;
use rustix::io::Errno;

use super::root::entry_path;

/// The kernel's limits for the list of names and for a value (`XATTR_LIST_MAX`, `XATTR_SIZE_MAX`).
const MAX_XATTR_BYTES: usize = 65_536;
/// Buffer size that is sufficient for nearly all attributes.
const INITIAL_BUFFER_BYTES: usize = 1_024;
/// The kubelet sets this label for each pod, so that of the source is meaningless on the target.
const NOT_COPIED: &[u8] = b"security.selinux";

/// Names and values, sorted by name.
pub(super) type Attributes = Vec<(Vec<u8>, Vec<u8>)>;

/// Reads all attributes that are visible to this process.
pub(super) fn read(directory: &OwnedFd, name: &[u8]) -> Result<Attributes, Errno> {
    let path = entry_path(directory, name);
    let names =
        match read_with_growing_buffer(|buffer| rustix::fs::llistxattr(path.as_slice(), buffer)) {
            // The file system does not support attributes.
            Err(Errno::OPNOTSUPP) => return Ok(Attributes::new()),
            names => names?,
        };
    let mut attributes = Attributes::new();
    for name in names
        .split(|byte| *byte == 0)
        .filter(|name| !name.is_empty() && *name != NOT_COPIED)
    {
        match read_with_growing_buffer(|buffer| {
            rustix::fs::lgetxattr(path.as_slice(), name, buffer)
        }) {
            Ok(value) => attributes.push((name.to_vec(), value)),
            // Removed since the names were listed.
            Err(Errno::NODATA) => {}
            Err(errno) => return Err(errno),
        }
    }
    attributes.sort();
    Ok(attributes)
}

fn read_with_growing_buffer(
    call: impl Fn(&mut [u8]) -> Result<usize, Errno>,
) -> Result<Vec<u8>, Errno> {
    let mut small = [0; INITIAL_BUFFER_BYTES];
    match call(&mut small) {
        Err(Errno::RANGE) => {
            let mut large = vec![0; MAX_XATTR_BYTES];
            let length = call(&mut large)?;
            large.truncate(length);
            Ok(large)
        }
        length => Ok(small[..length?].to_vec()),
    }
}

/// Adds, changes and removes attributes until they equal `desired`.
pub(super) fn write(
    directory: &OwnedFd,
    name: &[u8],
    desired: &Attributes,
    found: &Attributes,
) -> Result<(), Errno> {
    let path = entry_path(directory, name);
    for (attribute, _) in found
        .iter()
        .filter(|(attribute, _)| !desired.iter().any(|(other, _)| other == attribute))
    {
        rustix::fs::lremovexattr(path.as_slice(), attribute.as_slice())?;
    }
    for (attribute, value) in desired.iter().filter(|pair| !found.contains(pair)) {
        rustix::fs::lsetxattr(
            path.as_slice(),
            attribute.as_slice(),
            value,
            XattrFlags::empty(),
        )?;
    }
    Ok(())
}
