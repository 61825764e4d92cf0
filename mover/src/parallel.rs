//! Spreads the work on many entries of a volume over threads.

use std::thread::ScopedJoinHandle;

use super::copy::thread_panicked;
use super::fault::Fault;
use super::root::Root;

/// More than there are cores: most calls wait for the disk, or for a file server.
const THREADS: usize = 8;

/// Returns the results in the order of `items`. Each thread takes one run of them, so that it stays
/// in few directories, and does not wait for the locks of the others.
pub(super) fn map<T: Sync, R: Send>(
    root: &Root,
    items: &[T],
    work: impl Fn(&Root, &T) -> Result<R, Fault> + Sync,
) -> Result<Vec<R>, Fault> {
    let work_on = |run: &[T]| -> Result<Vec<R>, Fault> {
        let root = root.clone_for_thread();
        run.iter().map(|item| work(&root, item)).collect()
    };
    std::thread::scope(|scope| {
        let runs = items.chunks(items.len().div_ceil(THREADS).max(1));
        let threads: Vec<_> = runs.map(|run| scope.spawn(move || work_on(run))).collect();
        let joined: Vec<_> = threads.into_iter().map(ScopedJoinHandle::join).collect();
        let mut results = Vec::with_capacity(items.len());
        for run in joined {
            results.extend(run.map_err(|_| thread_panicked())??);
        }
        Ok(results)
    })
}
