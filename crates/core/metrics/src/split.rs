use std::fmt;

use derive_more::Display;
use rumormill_protocol::units;

/// Explains why there was more than one leader, or why nodes acted on different values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Split {
    /// A fault made clocks run at different speeds.
    pub skewed: bool,
    /// Nodes joined while other nodes were cut off.
    pub grew_apart: bool,
}

impl fmt::Display for Split {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        #[rustfmt::skip]
        let reasons = [
            (self.skewed, "A fault made clocks run at different speeds, so a leader kept its lease longer than its voters did."),
            (self.grew_apart, "Nodes joined while others were cut off, so each side may have had a majority of the members that it knew."),
            (*self == Self::default(), "No fault of this scenario explains this. Please report it with the scenario and its seed."),
        ];
        let given: Vec<_> = reasons.into_iter().filter(|(is, _)| *is).map(|(_, text)| text).collect();
        f.write_str(&given.join(" "))
    }
}

/// Explains why there was no leader.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq)]
#[display("There was no leader in the whole measured phase.{_variant}")]
pub enum Leaderless {
    /// The lease was shorter than an election takes.
    #[display(
        " node.election_lease is {}, but an election takes about {} with this network latency. Make the lease longer.",
        units::duration_us(*lease_us), units::duration_us(*needed_us)
    )]
    ShortLease {
        /// The lease.
        lease_us: u64,
        /// The shortest lease that is enough for this network latency.
        needed_us: u64,
    },
    /// Too few members were up for a majority.
    #[display(
        " A leader needs the votes of a majority of all members, but only {} of {} were up.",
        units::count(*up), units::count(*members)
    )]
    NoMajority {
        /// Members that were up.
        up: u64,
        /// All members that had not left, including dead ones.
        members: u64,
    },
    /// The reason is unknown.
    #[display("")]
    Unexplained,
}
