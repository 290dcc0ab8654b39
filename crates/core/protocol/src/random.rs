//! Independent, reproducible random streams derived from a run's seed.

use rand::SeedableRng;
use rand_xoshiro::Xoshiro256PlusPlus;

use crate::{NodeId, id::mix};

/// The random number generator used wherever results must be reproducible.
pub type Random = Xoshiro256PlusPlus;

/// Selects an independent random stream.
///
/// Separate streams give every variant the same workload and faults, however much randomness its protocol
/// consumes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u64)]
pub enum RandomStream {
    /// The protocol's own random choices.
    Protocol = 1,
    /// Loss, jitter and connection IDs.
    Network = 2,
    /// Times, nodes and keys of writes.
    Workload = 3,
    /// Fault targets.
    Faults = 4,
    /// Times, nodes and values of proposals.
    Proposals = 5,
    /// Times and nodes of joins and leaves.
    Churn = 6,
    /// Nodes, keys and values of writes at fixed times.
    FixedWrites = 7,
    /// Warm-up writes, which are separate so that the warm-up's length doesn't affect the measured writes.
    WarmUp = 8,
    /// The write counters that a warm boot starts from.
    History = 9,
    /// Which nodes are writers.
    Writers = 10,
    /// The round-robin order of writers.
    Turns = 11,
    /// The order in which values are drawn from a file.
    Values = 12,
    /// The bytes that a partial update changes.
    Changes = 13,
}

/// Derives a stream's seed from the run's seed. Pass `None` as `node` for a cluster-wide stream.
pub fn derive_seed(run_seed: u64, purpose: RandomStream, node: Option<NodeId>) -> u64 {
    let node = node.map_or(u64::MAX, |id| u64::from(id.0));
    mix(mix(mix(run_seed) ^ purpose as u64) ^ node)
}

/// Creates a generator from a seed, typically one returned by [`derive_seed`].
pub fn seeded_rng(seed: u64) -> Random {
    Random::seed_from_u64(seed)
}
