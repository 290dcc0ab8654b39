//! Small data structures, hashes and limits used throughout the crate.

mod earliest;
mod grow;
mod hash;
pub(crate) mod limits;
mod member_map;
mod peer_map;
mod token_bucket;

pub(crate) use earliest::earliest;
pub(crate) use grow::extend_to;
pub(crate) use hash::{mix_bytes, mix2, writes_hash};
pub(crate) use member_map::MemberMap;
pub(crate) use peer_map::PeerMap;
pub(crate) use token_bucket::TokenBucket;
