//! Rateless invertible Bloom lookup tables (Yang, Gilad and Alizadeh, "Practical Rateless Set
//! Reconciliation", SIGCOMM 2024).
//!
//! A set of 64-bit items defines an endless sequence of coded symbols. XORing two sets' sequences gives the
//! sequence of their symmetric difference, which can be decoded from about 1.35 symbols per item.
//!
//! We omit the paper's `count` field. It only tells which set an item came from, which the decoder can look up.

use std::{iter::successors, ops::BitXorAssign};

use rumormill_protocol::mix;

/// The XOR of some items and of their checksums.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CodedSymbol {
    pub(crate) sum: u64,
    pub(crate) checksum: u32,
}

impl CodedSymbol {
    /// The symbol that contains only `item`.
    const fn pure(item: u64) -> Self {
        Self { sum: item, checksum: mix(!item) as u32 }
    }
}

impl BitXorAssign for CodedSymbol {
    fn bitxor_assign(&mut self, other: Self) {
        self.sum ^= other.sum;
        self.checksum ^= other.checksum;
    }
}

/// Returns the first `count` symbols of a set.
pub fn encode(items: impl IntoIterator<Item = u64>, count: usize) -> Vec<CodedSymbol> {
    let mut symbols = vec![CodedSymbol::default(); count];
    toggle(&mut symbols, items);
    symbols
}

/// Updates the first symbols of a set that has gained or lost each of these items.
pub(crate) fn toggle(symbols: &mut [CodedSymbol], items: impl IntoIterator<Item = u64>) {
    for item in items {
        let pure = CodedSymbol::pure(item);
        for index in indexes(item, symbols.len()) {
            symbols[index] ^= pure;
        }
    }
}

/// Recovers a set from its first symbols, or returns `None` if that takes more of them.
pub fn decode(mut symbols: Vec<CodedSymbol>) -> Option<Vec<u64>> {
    let mut items = Vec::new();
    let mut candidates: Vec<usize> = (0..symbols.len()).collect();
    // Each item empties a symbol, unless the symbols are forged. Those could be peeled forever.
    while items.len() < symbols.len()
        && let Some(candidate) = candidates.pop()
    {
        let symbol = symbols[candidate];
        if symbol != CodedSymbol::pure(symbol.sum) {
            continue;
        }

        items.push(symbol.sum);
        for index in indexes(symbol.sum, symbols.len()) {
            symbols[index] ^= symbol;
            candidates.push(index);
        }
    }

    // The first symbol contains every item, so it is the last to become empty.
    (*symbols.first()? == CodedSymbol::default()).then_some(items)
}

/// The symbols below `end` that contain an item. Symbol i does so with probability 1 / (1 + i/2), and the gap
/// to the next one is drawn by inverse transform sampling (section 4.2).
fn indexes(item: u64, end: usize) -> impl Iterator<Item = usize> {
    let mut random = item;
    let all = successors(Some(0_usize), move |&index| {
        random = mix(random);
        let uniform = ((random >> 11) + 1) as f64 / (1_u64 << 53) as f64;
        let skipped = (index as f64 + 1.5) * (1.0 / uniform.sqrt() - 1.0);
        index.checked_add(skipped as usize)?.checked_add(1)
    });
    all.take_while(move |index| *index < end)
}

#[cfg(test)]
mod tests {
    use rand::RngExt;
    use rumormill_protocol::{Random, seeded_rng};

    use super::*;

    /// Returns the fewest symbols that decode a random set, and checks each result along the way.
    fn symbols_needed(random: &mut Random, size: usize) -> usize {
        let mut items: Vec<u64> = (0..size).map(|_| random.random()).collect();
        items.sort_unstable();
        let is_too_few = |count: &usize| {
            let Some(mut decoded) = decode(encode(items.iter().copied(), *count)) else { return true };
            decoded.sort_unstable();
            assert_eq!(decoded, items);
            false
        };

        let enough = (0..20).map(|power| 1 << power).find(|count| !is_too_few(count)).expect("decodable");
        Vec::from_iter(0..enough).partition_point(is_too_few)
    }

    #[test]
    fn large_differences_have_the_papers_overhead() {
        for seed in 0..5 {
            let overhead = symbols_needed(&mut seeded_rng(seed), 10_000) as f64 / 10_000.0;
            println!("{overhead} symbols per item");
            assert!((overhead - 1.35).abs() <= 0.05);
        }
    }

    #[test]
    fn small_differences_are_never_decoded_wrongly() {
        let mut random = seeded_rng(1);
        for case in 0..100_000 {
            assert!(symbols_needed(&mut random, case % 16) >= case % 16);
        }
    }

    #[test]
    fn forged_symbols_cannot_be_peeled_forever() {
        let mut symbols = encode([1], 100);
        symbols[0] = CodedSymbol::default();
        assert!(decode(symbols).is_none_or(|items| items.len() <= 100));
    }
}
