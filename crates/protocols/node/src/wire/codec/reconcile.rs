//! Encoding of hash-based set reconciliation, whose steps share one message kind.

use rumormill_protocol::{DecodeError, Reader, Sink};

use super::write::Writer;
use crate::{
    riblt::CodedSymbol,
    store::ItemPrefix,
    util::limits::MAX_SYMBOLS,
    wire::{Branch, Reconcile},
};

const ROOT: u8 = 0;
const BRANCHES: u8 = 1;
const UNKNOWN: u8 = 2;
const SYMBOLS: u8 = 3;
const MORE_SYMBOLS: u8 = 4;
const DONE: u8 = 5;

/// Replaces the item count in a branch that isn't a leaf.
const INNER_NODE: u8 = u8::MAX;

impl<S: Sink> Writer<'_, S> {
    pub(super) fn put_reconcile(&mut self, step: &Reconcile) {
        match step {
            Reconcile::Root(hash) => self.put_hashes(ROOT, &[*hash]),
            Reconcile::Branches(branches) => {
                self.out.put(&[BRANCHES]);
                for Branch { prefix, is_leaf, hashes } in branches {
                    self.put_number(prefix.to_wire());
                    self.put_hashes(if *is_leaf { hashes.len() as u8 } else { INNER_NODE }, hashes);
                }
            }
            Reconcile::Unknown(items) => self.put_hashes(UNKNOWN, items),
            Reconcile::Symbols { first, more, symbols } => {
                self.out.put(&[SYMBOLS]);
                self.put_number(((*first as u64) << 1) | u64::from(*more));
                self.put_symbols(symbols);
            }
            Reconcile::MoreSymbols => self.out.put(&[MORE_SYMBOLS]),
            Reconcile::Done => self.out.put(&[DONE]),
        }
    }

    fn put_hashes(&mut self, tag: u8, hashes: &[u64]) {
        self.out.put(&[tag]);
        self.put_items(hashes);
    }

    pub(super) fn put_items(&mut self, items: &[u64]) {
        for item in items {
            self.out.put(&item.to_le_bytes());
        }
    }

    pub(super) fn put_symbols(&mut self, symbols: &[CodedSymbol]) {
        for symbol in symbols {
            self.out.put(&symbol.sum.to_le_bytes());
            self.out.put(&symbol.checksum.to_le_bytes());
        }
    }
}

pub(super) fn step(reader: &mut Reader<'_>) -> Result<Reconcile, DecodeError> {
    match reader.u8()? {
        ROOT => hash(reader).map(Reconcile::Root),
        BRANCHES => {
            let branches = list(reader, Reconcile::MAX_BRANCHES, branch)?;
            // Overlapping branches would make us scan and announce the same items repeatedly.
            if !branches.is_sorted_by(|left, right| left.prefix.range().end() < right.prefix.range().start())
            {
                return Err(DecodeError::Range);
            }
            Ok(Reconcile::Branches(branches))
        }
        UNKNOWN => items(reader).map(Reconcile::Unknown),
        SYMBOLS => {
            let number = reader.varint_u32()? as usize;
            let first = number >> 1;
            let symbols = symbols(reader)?;
            if symbols.is_empty() || first + symbols.len() > MAX_SYMBOLS {
                return Err(DecodeError::Range);
            }
            Ok(Reconcile::Symbols { first, more: number & 1 == 1, symbols })
        }
        MORE_SYMBOLS => Ok(Reconcile::MoreSymbols),
        DONE => Ok(Reconcile::Done),
        other => Err(DecodeError::Tag(other)),
    }
}

pub(super) fn items(reader: &mut Reader<'_>) -> Result<Vec<u64>, DecodeError> {
    list(reader, Reconcile::MAX_ITEMS, hash)
}

pub(super) fn symbols(reader: &mut Reader<'_>) -> Result<Vec<CodedSymbol>, DecodeError> {
    list(reader, Reconcile::MAX_ITEMS, symbol)
}

/// Reads at most `limit` elements, which fill the rest of the message.
fn list<T>(
    reader: &mut Reader<'_>,
    limit: usize,
    read: fn(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    let mut elements = Vec::new();
    while reader.remaining() > 0 {
        if elements.len() == limit {
            return Err(DecodeError::TooLong);
        }
        elements.push(read(reader)?);
    }
    Ok(elements)
}

fn hash(reader: &mut Reader<'_>) -> Result<u64, DecodeError> {
    reader.array().map(u64::from_le_bytes)
}

fn symbol(reader: &mut Reader<'_>) -> Result<CodedSymbol, DecodeError> {
    Ok(CodedSymbol { sum: hash(reader)?, checksum: u32::from_le_bytes(reader.array()?) })
}

fn branch(reader: &mut Reader<'_>) -> Result<Branch, DecodeError> {
    let prefix = ItemPrefix::from_wire(reader.varint()?).ok_or(DecodeError::Range)?;
    let tag = reader.u8()?;
    let is_leaf = tag != INNER_NODE;
    let count = if is_leaf { usize::from(tag) } else { ItemPrefix::CHILDREN };
    if count > ItemPrefix::CHILDREN {
        return Err(DecodeError::TooLong);
    }
    Ok(Branch { prefix, is_leaf, hashes: (0..count).map(|_| hash(reader)).collect::<Result<_, _>>()? })
}
