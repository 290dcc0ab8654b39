//! Runs the hosts in virtual time. `wheel` orders the events, `shard` handles them on one thread, and `windows` keeps
//! the threads in step.

mod fingerprint;
mod shard;
mod wheel;
pub(crate) mod windows;

pub(crate) use self::{
    fingerprint::EventHasher,
    shard::{Shard, merge_by_node_id},
    windows::{ThreadTimes, for_each_shard_in_parallel},
};
