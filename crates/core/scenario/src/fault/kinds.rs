//! The settings of each kind of fault.

use std::time::Duration;

use rumormill_protocol::{Range, choices, settings};

use crate::FaultKind;

use Need::{Optional, Required};

/// Whether a fault needs a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    /// The key must be set.
    Required,
    /// Without the key, the default in `FaultSettings` applies, if there is one.
    Optional,
    /// Without the key, this value applies.
    Default(&'static str),
}

/// The keys that only this kind and similar ones have.
const fn own_keys(kind: FaultKind) -> &'static [(&'static str, Need)] {
    match kind {
        FaultKind::Crash | FaultKind::JoinStorm => &[],
        FaultKind::Leave => &[("for", Optional)],
        FaultKind::Restart => &[("for", Need::Default("1s")), ("address", Optional)],
        FaultKind::Pause => &[("for", Required)],
        FaultKind::Block => &[("for", Required), ("reading", Optional)],
        FaultKind::Partition => &[("for", Required), ("direction", Optional)],
        FaultKind::Loss => &[("for", Required), ("direction", Optional), ("loss", Required)],
        FaultKind::Slow => &[("for", Required), ("direction", Optional), ("delay", Required)],
        FaultKind::Filter => &[("for", Required), ("direction", Optional), ("longest", Required)],
        FaultKind::Rekey => &[("over", Required)],
        FaultKind::Skew => &[("for", Required), ("drift", Required)],
    }
}

/// All keys of this kind, besides `at`, `kind` and `nodes`.
pub(super) fn keys_of(kind: FaultKind) -> Vec<(&'static str, Need)> {
    let own = own_keys(kind);
    let mut keys = own.to_vec();
    if kind.ends_life() || kind == FaultKind::JoinStorm {
        keys.push(("over", Optional));
    }
    // The nodes can go through these faults several times.
    let always_ends = own.iter().any(|(name, need)| *name == "for" && *need != Optional);
    if kind.holds_up() || kind.ends_life() && always_ends {
        keys.extend(["every", "during", "timing"].map(|name| (name, Optional)));
    }
    if kind.concerns_links() {
        keys.push(("between", Optional));
    }
    keys
}

pub(super) const HOUR: Duration = Duration::from_secs(3_600);
pub(super) const DAY: Duration = Duration::from_secs(24 * 3_600);
pub(super) const MOMENT: Duration = Duration::from_millis(1);

pub(super) const fn duration(least: Duration, most: Duration) -> Range {
    Range::Duration { least, most }
}

settings! {
    /// The settings of a fault that only some kinds have.
    pub struct FaultSettings {
        /// Address of the nodes after a restart.
        address: RestartAddress = RestartAddress::Same, RestartAddress::RANGE;
        /// Time that a released node needs for each packet that waited. Only used in virtual time.
        reading: Duration = Duration::from_micros(50), duration(Duration::ZERO, Duration::from_millis(100));
        /// Time from one start of the fault to the next at the same node.
        every: Duration = Duration::ZERO, duration(MOMENT, HOUR);
        /// Time after which a recurring fault ends completely.
        during: Duration = Duration::ZERO, duration(MOMENT, DAY);
        /// Whether a recurring fault hits its nodes at the same time.
        timing: Timing = Timing::Apart, Timing::RANGE;
        /// The packets that are affected. With `between`, the nodes of the fault are those of the first group. So
        /// `between = [[1], [2]]` with "out" cuts only the way from node 1 to node 2.
        direction: Direction = Direction::Both, Direction::RANGE;
        /// Share of packets that are lost.
        loss: f64 = 0.0, Range::number(0.0, 1.0);
        /// Additional time that each packet takes.
        delay: Duration = Duration::ZERO, duration(Duration::ZERO, Duration::from_secs(60));
        /// Longest UDP payload that passes, in bytes. With 0, only TCP passes.
        longest: usize = 0, Range::whole(0, 65_535);
        /// Relative speed difference of the clocks: 0.1 means 1.1 s per second, and -0.5 means 0.5 s per second.
        drift: f64 = 0.0, Range::number(-0.9, 1.0);
    }
}

choices! {
    /// The address of a node after a restart.
    pub enum RestartAddress {
        /// At the same address, like a server.
        Same = "same",
        /// At a new address, like a pod of Kubernetes. Only our own node and memberlist can do this, in virtual time.
        New = "new",
    }
}

choices! {
    /// When a recurring fault hits each of its nodes.
    pub enum Timing {
        /// Each node has its own random phase.
        Apart = "apart",
        /// All nodes are hit at the same time.
        Together = "together",
    }
}

choices! {
    /// The packets that a network fault affects.
    pub enum Direction {
        /// Packets in both directions.
        Both = "both",
        /// Only packets that the nodes of the fault send. They still receive.
        Out = "out",
        /// Only packets to the nodes of the fault. They still send.
        In = "in",
    }
}
