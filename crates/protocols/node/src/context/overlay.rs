//! Peer selection: adjacent members on several hash rings, or uniformly random members.

mod neighbors;
mod probe_order;
mod ring_index;
mod rings;

pub(crate) use self::{
    neighbors::Neighbors,
    probe_order::{ProbeOrder, random_members},
    ring_index::RingIndexes,
    rings::Rings,
};
