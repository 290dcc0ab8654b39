//! Lets the stores in one process share memory. Otherwise, each of 10,000 nodes would hold the whole state.
//!
//! # Invariants
//!
//! - Sharing never changes what a node stores or sends. The slow test in `tests/suite/sharing.rs` compares the
//!   outputs with and without a cache.
//! - Whatever is shared is immutable, or only grows. A change replaces a whole `WriterLog`, and never affects an
//!   earlier `Snapshot`.
//! - A node takes another's log only after comparing the write that leads to it, since a peer may send anything.
//! - Every cache has a size limit, or holds only what some node still uses.
//!
//! # The mechanisms
//!
//! A `Snapshot` starts as the warm boot's logs (`boot`), which all nodes share, and keeps those that have changed in
//! `changed_logs`. To apply a single write, `shortcuts` tries these in order, and stops at the first that yields a log:
//!
//! | | Mechanism | Applies if | The workload that needs it |
//! | --- | --- | --- | --- |
//! | 1 | `history` | Another node took the same step from the same log | Many writers that rarely write. A node keeps one byte for each |
//! | 2 | `successor` | Another node applied the same write to this very log | Busy writers, whose steps overflow the history |
//! | 3 | `journal` | The log is long, so the write is appended without a copy | Writers with hundreds of keys or more |
//! | 4 | `interning` | Always. It copies the log, and then looks for an equal one | Batches and repairs, after which nodes arrive at the same log on different paths |
//!
//! After 2, 3 or 4, a node records its step for the others, unless a restarted writer wrote to a shared key. A batch
//! goes write by write if it is small or the log is long. Other batches, and those with a compaction marker, go
//! straight to 4. Without a `StoreCache`, as in a standalone node, only the journal applies.
//!
//! Messages share memory too. `entry_list`, `state_page` and `version_list` refer to the sender's logs, so a receiver
//! in the same process can adopt a log, or skip those that both have.

mod boot;
mod changed_logs;
mod entry_list;
mod history;
mod interning;
mod journal;
pub(super) mod shortcuts;
mod snapshot;
mod state_page;
mod successor;
mod version_list;
mod writer_log;
mod writer_table;

pub(crate) use self::{
    boot::WarmBootState,
    entry_list::WriterRun,
    interning::StoreCache,
    journal::{LogView, are_equal},
    snapshot::Snapshot,
    writer_log::WriterLog,
};
pub use self::{entry_list::EntryList, state_page::StatePage, version_list::VersionList};
