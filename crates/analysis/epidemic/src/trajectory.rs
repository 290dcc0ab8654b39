//! The outcome of one epidemic.

/// The four measures of Demers et al. (1987, section 1.4) for one repetition.
///
/// Times are in rounds since the source learned the rumor. With synchronous rounds, nodes that learn it in the
/// first round do so at time 1.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Trajectory {
    /// The fraction of nodes that never learned the rumor.
    pub residue: f64,
    /// Copies of the rumor sent per node. With synchronous rounds, this includes the whole last round.
    pub traffic: f64,
    /// Mean time at which nodes learned the rumor. 0 if no node did.
    pub mean_arrival: f64,
    /// Time at which the last node learned the rumor. 0 if no node did.
    pub last_arrival: f64,
}
