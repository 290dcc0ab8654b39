//! The messages of hash-based set reconciliation.

use crate::{riblt::CodedSymbol, store::ItemPrefix};

/// A step in comparing two sets of items, each of which is the hash of a stored write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reconcile {
    /// The hash of all the sender's items, which starts a comparison of hash trees.
    Root(u64),
    /// Disjoint parts of the sender's hash tree, in ascending order.
    Branches(Vec<Branch>),
    /// Items that the sender lacks. The receiver announces their writes.
    Unknown(Vec<u64>),
    /// Some of the sender's coded symbols.
    Symbols {
        /// Index of the first symbol. 0 starts an exchange.
        first: usize,
        /// Whether the batch continues in the next message.
        more: bool,
        /// Consecutive symbols.
        symbols: Vec<CodedSymbol>,
    },
    /// The symbols so far weren't enough to decode the difference.
    MoreSymbols,
    /// The sender needs no more symbols.
    Done,
}

/// A node of a hash tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Branch {
    pub(crate) prefix: ItemPrefix,
    pub(crate) is_leaf: bool,
    /// A leaf's items, or else the hashes of all children. There are at most 16.
    pub(crate) hashes: Vec<u64>,
}

impl Reconcile {
    /// Maximum branches per message. Messages are short so that they don't delay probes on a slow link.
    pub(crate) const MAX_BRANCHES: usize = 64;
    /// Maximum items or symbols per message.
    pub(crate) const MAX_ITEMS: usize = 512;
}
