//! What several of the protocols share. Nothing here depends on one of them.

pub(crate) mod codec;
mod core;
mod deadlines;
mod member_table;
mod outbox;
mod timing;
mod writer_version;
mod writes;

pub use self::timing::BaselineTiming;
pub(crate) use self::{
    codec::{CHUNK_BYTES, KeyWrite, chunks},
    core::{NodeCore, NodeLifecycle},
    deadlines::Deadlines,
    member_table::{MAX_MEMBERS, MemberEntry},
    outbox::Outbox,
    writer_version::SeenCounters,
    writes::{WriteStore, generation_base_counter},
};
