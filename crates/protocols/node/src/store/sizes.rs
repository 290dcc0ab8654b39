//! Computes the sizes of logs, digests and pages, because the simulator can't afford to encode them.
//!
//! # Invariants
//!
//! - A size depends only on the message, never on what is cached or shared. Sizes decide when a simulated packet
//!   arrives, so changing any of them changes the event hashes.
//! - A size before compression equals that of the real encoding. `wire/codec/estimate_tests.rs` compares them.
//! - A running total equals what a scan of the logs would give. `Snapshot` updates it with each `LogChange`.
//!
//! | Size | Module | Accuracy |
//! | --- | --- | --- |
//! | A write or a log | `writes` | Exact. `approximate_bytes` is rougher, and only decides where messages are split |
//! | A digest | `digest_totals` | Exact |
//! | A page of the full state | `page_totals` | Exact |
//! | A page after compression | `page_estimate` | Unbiased over many transfers |
//!
//! A new size or estimate gets a module here, which must not use `sharing`. `wire/codec/sizes.rs` chooses one for each
//! kind of message.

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
