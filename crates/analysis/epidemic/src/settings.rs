//! The parameters of an epidemic.

use crate::{CallSchedule, Spread, StopRule};

/// The rules for spreading a rumor that starts at one random node.
///
/// Every node can call all others, and no message is lost. At each tick of its clock, a node calls `fanout`
/// different nodes. Each call transfers at most one copy of the rumor:
///
/// * In `push`, the caller sends a copy if it spreads the rumor.
/// * In `pull`, the called node sends a copy if it spreads the rumor. It does so even if the caller already
///   knows the rumor, because the caller does not say what it knows.
/// * In `push-pull`, the caller sends a copy if it spreads the rumor. Otherwise the called node does, if it
///   spreads the rumor.
///
/// A node spreads the rumor from when it learns it until it stops. See [`StopRule`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Epidemic {
    /// Number of nodes, at least 2.
    pub nodes: u32,
    /// Direction in which the rumor spreads.
    pub spread: Spread,
    /// Number of other nodes that a node calls per tick, from 1 to all of them.
    pub fanout: u32,
    /// When nodes call others.
    pub calls: CallSchedule,
    /// When nodes stop spreading the rumor.
    pub stop: StopRule,
    /// Parameter k of the stop rule, at least 1. Has no effect with `never`.
    pub k: u32,
}
