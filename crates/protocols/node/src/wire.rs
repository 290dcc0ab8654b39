//! Message types and their wire encoding.

mod codec;
mod id_encoding;
mod message;
mod reconcile;
mod update_list;

pub(crate) use self::id_encoding::{
    FULL_ID_BYTES, encode_writer_ranges, key_header, member_id_bytes, writer_ranges,
};
pub use self::{
    id_encoding::IdEncoding,
    message::{Body, Digest, Hello, Message, StateChecksum, Update, Wave},
    reconcile::{Branch, Reconcile},
    update_list::UpdateList,
};
