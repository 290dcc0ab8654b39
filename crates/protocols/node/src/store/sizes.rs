//! Computes the sizes of logs, digests and pages without encoding them. Every node needs those to split its messages,
//! and the simulator also counts its bytes with them.
//!
//! # Invariants
//!
//! - A size depends only on the message, never on what is cached or shared. Sizes decide when a simulated packet
//!   arrives, so changing any of them changes the event hashes.
//! - A size before compression equals that of the real encoding. `wire/codec/estimate_tests.rs` compares them.
//! - A running total equals what a scan of the logs would give. `Snapshot` updates it with each `LogChange`.
//!
//! | Size before compression | Module | Accuracy |
//! | --- | --- | --- |
//! | A write or a log | `writes` | Exact. Batching and flow control use the rougher `approximate_bytes` |
//! | A digest | `digest_totals` | Exact |
//! | A page of the full state | `page_totals` | Exact |
//!
//! Sizes after compression need the codec, so `wire/codec/sizes.rs` computes or estimates them for each kind of
//! message. For pages, `page_estimate` picks the sample that it compresses.
//!
//! A new size gets a module here, which must not use `sharing`, and a case in that file. If it is a running total,
//! `Changes::record` in `sharing/snapshot.rs` has to update it.

mod digest_totals;
mod page_estimate;
mod page_totals;
pub(super) mod writes;

pub(crate) use self::{
    digest_totals::{DigestPart, DigestTotals, split_versions},
    page_estimate::{FEW_CHANGED_LOGS, PageEstimate, PageRange},
    page_totals::{PageChanges, PageTotals, WarmBootPage},
    writes::{
        ENTRY_OVERHEAD_BYTES, LogChange, LogSummary, approximate_bytes, content_hash, context_id_bytes,
        entry_bytes, mentions, writes_bytes, writes_bytes_max,
    },
};
