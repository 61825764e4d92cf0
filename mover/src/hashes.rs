//! The hashes of all blocks of a file. Holes take almost no memory, so a sparse file costs only as
//! much as its data.

use serde::{Deserialize, Serialize};

use super::block::{HOLE, Hash, UNIT, UNKNOWN};

/// The hashes of a file, by unit of work.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FileHashes(Vec<UnitHashes>);

/// The hashes of up to [`UNIT`] blocks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum UnitHashes {
    /// This many blocks, all of them holes.
    Holes(usize),
    Data(Vec<Hash>),
}

impl Default for UnitHashes {
    fn default() -> Self {
        Self::Holes(0)
    }
}

impl From<Vec<Hash>> for UnitHashes {
    fn from(hashes: Vec<Hash>) -> Self {
        if hashes.iter().all(|hash| *hash == HOLE) {
            Self::Holes(hashes.len())
        } else {
            Self::Data(hashes)
        }
    }
}

impl FileHashes {
    /// Appends the next unit. Only the last one may be incomplete.
    pub(super) fn push(&mut self, unit: UnitHashes) {
        // Most files have a single unit.
        self.0.reserve_exact(usize::from(self.0.is_empty()));
        self.0.push(unit);
    }

    /// Returns the hash of a block; `UNKNOWN` beyond the end.
    pub(super) fn get(&self, index: u32) -> Hash {
        let offset = (index % UNIT) as usize;
        match self.0.get((index / UNIT) as usize) {
            Some(UnitHashes::Holes(count)) if offset < *count => HOLE,
            Some(UnitHashes::Data(hashes)) => hashes.get(offset).copied().unwrap_or(UNKNOWN),
            Some(UnitHashes::Holes(_)) | None => UNKNOWN,
        }
    }

    /// Makes the hash of a block unknown, so that the block is sent again.
    pub(super) fn forget(&mut self, index: u32) {
        let Some(unit) = self.0.get_mut((index / UNIT) as usize) else {
            return;
        };
        let mut hashes = match std::mem::take(unit) {
            UnitHashes::Holes(count) => vec![HOLE; count],
            UnitHashes::Data(hashes) => hashes,
        };
        hashes
            .iter_mut()
            .skip((index % UNIT) as usize)
            .take(1)
            .for_each(|hash| *hash = UNKNOWN);
        *unit = hashes.into();
    }

    /// Returns whether every hash is known.
    pub(super) fn are_known(&self) -> bool {
        self.0
            .iter()
            .all(|unit| !matches!(unit, UnitHashes::Data(hashes) if hashes.contains(&UNKNOWN)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holes_are_counted_and_not_stored() {
        let mut hashes = FileHashes::default();
        hashes.push(vec![HOLE; UNIT as usize].into());
        hashes.push(vec![HOLE, [7; 16]].into());
        assert_eq!(hashes.0[0], UnitHashes::Holes(UNIT as usize));
        assert_eq!(
            [3, UNIT, UNIT + 1, UNIT + 2].map(|index| hashes.get(index)),
            [HOLE, HOLE, [7; 16], UNKNOWN]
        );
        assert!(hashes.are_known());
        hashes.forget(3);
        assert_eq!(
            (hashes.get(3), hashes.get(4), hashes.are_known()),
            (UNKNOWN, HOLE, false)
        );
    }
}
