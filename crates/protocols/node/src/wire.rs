//! The messages of a node, and their encoding.

mod codec;
mod message;
mod names;

pub(crate) use self::names::{FULL_NAME_BYTES, key_field, name_bytes, writer_numbers};
pub use self::{
    message::{Body, Digest, Hello, Message, StateChecksum, Update, Wave},
    names::Names,
};
