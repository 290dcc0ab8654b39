//! The store as a set of opaque 64-bit items, which is all that `merkle` and `iblt` compare.
//!
//! Each stored write is one item. Its high bits hash the key, so an overwrite stays in the same part of a hash
//! tree. The nodes in a process share the warm boot's items, and each only keeps its difference from them.

use std::{
    collections::BTreeMap,
    iter::from_fn,
    ops::{BitXor, Range, RangeInclusive},
    sync::{Arc, OnceLock},
};

use rumormill_protocol::{Dot, Entry, mix};

use crate::{
    riblt::{self, CodedSymbol},
    util::{limits::MAX_SYMBOLS, mix_bytes, mix2},
};

/// Number of an item's bits that depend on the write, rather than only on its key.
const WRITE_BITS: u32 = 40;
/// Each node caches the hashes of all prefixes with this many bits.
const CACHED_BITS: u32 = 8;

/// Returns the item that stands for a write.
pub(crate) fn item_of(entry: &Entry) -> u64 {
    let key = mix2(entry.dot.writer.0.into(), mix_bytes(entry.key.as_bytes()));
    (key >> WRITE_BITS << WRITE_BITS) | (mix2(key, entry.dot.counter) >> (u64::BITS - WRITE_BITS))
}

/// The items that start with certain hexadecimal digits, which form a node of the hash tree.
///
/// The number is a 1 followed by those digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ItemPrefix(u64);

impl ItemPrefix {
    pub(crate) const ROOT: Self = Self(1);
    pub(crate) const CHILDREN: usize = 16;
    const DIGIT_BITS: u32 = Self::CHILDREN.ilog2();

    pub(crate) fn from_wire(number: u64) -> Option<Self> {
        number.checked_ilog2()?.is_multiple_of(Self::DIGIT_BITS).then_some(Self(number))
    }

    pub(crate) const fn to_wire(self) -> u64 {
        self.0
    }

    /// Appends a digit. The longest prefixes cover only 16 items, and have no children.
    pub(crate) fn child(self, digit: usize) -> Option<Self> {
        Some(Self(self.0.checked_mul(Self::CHILDREN as u64)? + digit as u64))
    }

    pub(crate) const fn range(self) -> RangeInclusive<u64> {
        let first = self.0.unbounded_shl(u64::BITS - self.bits());
        first..=first | (u64::MAX >> self.bits())
    }

    const fn of(item: u64, bits: u32) -> Self {
        Self((1 << bits) | (item >> (u64::BITS - bits)))
    }

    const fn bits(self) -> u32 {
        self.0.ilog2()
    }
}

/// The warm boot's items.
#[derive(Debug)]
pub(crate) struct WarmBootItems {
    /// Sorted.
    items: Vec<u64>,
    dots: Vec<Dot>,
    /// For each position, the combined hash of all items before it.
    running_hashes: Vec<u64>,
    symbols: OnceLock<Vec<CodedSymbol>>,
}

impl WarmBootItems {
    pub(crate) fn new(entries: &[Entry]) -> Self {
        let sorted: BTreeMap<u64, Dot> = entries.iter().map(|entry| (item_of(entry), entry.dot)).collect();
        let mut running_hashes = vec![0];
        for (position, item) in sorted.keys().enumerate() {
            running_hashes.push(running_hashes[position] ^ mix(*item));
        }

        let (items, dots) = sorted.into_iter().unzip();
        Self { items, dots, running_hashes, symbols: OnceLock::new() }
    }

    fn positions(&self, prefix: ItemPrefix) -> Range<usize> {
        let (first, last) = prefix.range().into_inner();
        self.items.partition_point(|item| *item < first)..self.items.partition_point(|item| *item <= last)
    }

    fn hash(&self, positions: Range<usize>) -> u64 {
        self.running_hashes[positions.start] ^ self.running_hashes[positions.end]
    }
}

/// One node's items. The hash of several items is the XOR of theirs, so a write never rehashes its neighbors.
#[derive(Debug)]
pub(crate) struct KeyIndex {
    boot: Arc<WarmBootItems>,
    /// The items added or removed since the warm boot.
    changes: BTreeMap<u64, Dot>,
    cached_hashes: Vec<u64>,
}

impl KeyIndex {
    /// Approximate memory for each item that isn't shared.
    pub(crate) const ITEM_BYTES: f64 = 40.0;

    pub(crate) fn new(boot: Arc<WarmBootItems>) -> Self {
        let prefixes = (1 << CACHED_BITS..2 << CACHED_BITS).map(ItemPrefix);
        let cached_hashes = prefixes.map(|prefix| boot.hash(boot.positions(prefix))).collect();
        Self { boot, changes: BTreeMap::new(), cached_hashes }
    }

    /// Adds a write, or removes it if it is present. Returns its item.
    pub(crate) fn toggle(&mut self, entry: &Entry) -> u64 {
        let item = item_of(entry);
        self.cached_hashes[cache_slot(item)] ^= mix(item);
        if self.changes.insert(item, entry.dot).is_some() {
            self.changes.remove(&item);
        }
        item
    }

    /// Returns the items with a prefix in ascending order, each with its write.
    pub(crate) fn items(&self, prefix: ItemPrefix) -> impl Iterator<Item = (u64, &Dot)> {
        let mut boot =
            self.boot.positions(prefix).map(|at| (self.boot.items[at], &self.boot.dots[at])).peekable();
        let mut changes = self.changes.range(prefix.range()).map(|(item, dot)| (*item, dot)).peekable();
        from_fn(move || {
            while let Some(&(changed, _)) = changes.peek() {
                match boot.next_if(|(item, _)| *item <= changed) {
                    Some((removed, _)) if removed == changed => changes.next(),
                    Some(kept) => return Some(kept),
                    None => return changes.next(),
                };
            }
            boot.next()
        })
    }

    /// Returns an item's write, if we have it.
    pub(crate) fn get(&self, item: u64) -> Option<Dot> {
        let at_boot = self.boot.items.binary_search(&item).ok().map(|position| &self.boot.dots[position]);
        at_boot.xor(self.changes.get(&item)).copied()
    }

    /// Returns the writes whose keys have the same hash as `item`'s. There is rarely more than one.
    pub(crate) fn with_key_of(&self, item: u64) -> impl Iterator<Item = Dot> {
        const MAX_COLLISIONS: usize = 8;
        self.items(ItemPrefix::of(item, u64::BITS - WRITE_BITS)).map(|(_, dot)| *dot).take(MAX_COLLISIONS)
    }

    pub(crate) fn root_hash(&self) -> u64 {
        self.cached_hashes.iter().fold(0, u64::bitxor)
    }

    pub(crate) fn child_hashes(&self, prefix: ItemPrefix) -> [u64; ItemPrefix::CHILDREN] {
        let mut hashes = [0; ItemPrefix::CHILDREN];
        let range = prefix.range();
        if prefix.bits() < CACHED_BITS {
            let cached = &self.cached_hashes[cache_slot(*range.start())..=cache_slot(*range.end())];
            for (hash, parts) in hashes.iter_mut().zip(cached.chunks(cached.len() / ItemPrefix::CHILDREN)) {
                *hash = parts.iter().fold(0, u64::bitxor);
            }
            return hashes;
        }

        let next_digit = |item: u64| (item << prefix.bits() >> (u64::BITS - ItemPrefix::DIGIT_BITS)) as usize;
        let Range { mut start, end } = self.boot.positions(prefix);
        for (digit, hash) in hashes.iter_mut().enumerate() {
            let count = self.boot.items[start..end].partition_point(|item| next_digit(*item) == digit);
            *hash = self.boot.hash(start..start + count);
            start += count;
        }
        for (&item, _) in self.changes.range(range) {
            hashes[next_digit(item)] ^= mix(item);
        }
        hashes
    }

    /// Computes the first `count` coded symbols, which must be at most [`MAX_SYMBOLS`].
    pub(crate) fn symbols(&self, count: usize) -> Vec<CodedSymbol> {
        let at_boot =
            self.boot.symbols.get_or_init(|| riblt::encode(self.boot.items.iter().copied(), MAX_SYMBOLS));
        let mut symbols = at_boot[..count].to_vec();
        riblt::toggle(&mut symbols, self.changes.keys().copied());
        symbols
    }
}

impl Default for KeyIndex {
    fn default() -> Self {
        static EMPTY: OnceLock<Arc<WarmBootItems>> = OnceLock::new();
        Self::new(Arc::clone(EMPTY.get_or_init(|| Arc::new(WarmBootItems::new(&[])))))
    }
}

const fn cache_slot(item: u64) -> usize {
    (item >> (u64::BITS - CACHED_BITS)) as usize
}
