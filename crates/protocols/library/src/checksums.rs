//! Verifies that a library delivers the values that were written.

use std::collections::BTreeMap;

use rumormill_protocol::Dot;

/// The CRC-32 of each value written in a run, and whether the library's deliveries can be checked.
#[derive(Default)]
pub(crate) struct Checksums {
    written: BTreeMap<Dot, u32>,
    has_checked: bool,
    has_unchecked: bool,
}

impl Checksums {
    pub(crate) fn record_write(&mut self, dot: Dot, value: &[u8]) {
        self.written.insert(dot, crc32fast::hash(value));
    }

    /// Records a delivery. Returns `false` if its checksum is wrong or belongs to a write that nobody issued.
    pub(crate) fn verify(&mut self, dot: Dot, checksum: Option<u32>, is_ordered: bool) -> bool {
        let Some(checksum) = checksum else {
            // An ordered delivery may stand for a superseded write, whose value never arrives.
            self.has_unchecked |= !is_ordered;
            return true;
        };

        self.has_checked = true;
        self.written.get(&dot) == Some(&checksum)
    }

    /// Whether values have arrived, and all of them came with a checksum.
    pub(crate) const fn is_complete(&self) -> bool {
        self.has_checked && !self.has_unchecked
    }
}
