use rand::SeedableRng;
use rand_xoshiro::Xoshiro256PlusPlus;

use crate::{NodeId, id::mix};

/// The random number generator for all repeatable choices.
pub type Random = Xoshiro256PlusPlus;

/// The purpose of a random stream. All variants of a run have the same streams for workload and faults, even
/// if their protocols make different random choices.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u64)]
pub enum Purpose {
    /// Choices of the protocol.
    Protocol = 1,
    /// Loss, jitter and connection IDs.
    Network = 2,
    /// Times, nodes and keys of writes.
    Workload = 3,
    /// Nodes that faults hit.
    Faults = 4,
    /// Times, nodes and values of proposals.
    Proposals = 5,
    /// Times and nodes of joins and leaves.
    Churn = 6,
    /// Nodes, keys and values of writes at fixed times.
    FixedWrites = 7,
    /// Times, nodes and keys of the writes in the warm-up. So its length does not change the measured writes.
    WarmUp = 8,
    /// Numbers of the writes before a warm boot.
    History = 9,
    /// The nodes that write.
    Writers = 10,
    /// The order in which writers take turns.
    Turns = 11,
    /// The order of the values of a file.
    Values = 12,
}

/// The seed of a random stream, derived from the run's seed. `node` is `None` for streams that belong to no
/// node.
pub fn stream(run_seed: u64, purpose: Purpose, node: Option<NodeId>) -> u64 {
    let node = node.map_or(u64::MAX, |id| u64::from(id.0));
    mix(mix(mix(run_seed) ^ purpose as u64) ^ node)
}

/// Creates a generator with a seed of [`stream`].
pub fn generator(seed: u64) -> Random {
    Random::seed_from_u64(seed)
}
