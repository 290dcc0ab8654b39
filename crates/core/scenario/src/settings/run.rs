//! The top-level keys that say how the nodes run.

use rumormill_protocol::{choices, settings::Integer};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;

/// The top-level settings in a scenario file.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RunSettings {
    /// Seed for the random number generators.
    #[default(1)]
    #[serde(with = "Integer::<0, { usize::MAX / 2 }, u64>")]
    pub seed: u64,
    /// Backend that runs the nodes.
    pub(crate) on: BackendKind,
    /// Level of detail in a simulation.
    #[default(Fidelity::Auto)]
    pub(crate) fidelity: Fidelity,
    /// Clock that drives real nodes. `load`, external programs, and multi-host or multi-process runs always
    /// use real time.
    #[default(Clock::Stepped)]
    pub(crate) clock: Clock,
}

choices! {
    /// Where the nodes run.
    #[derive(Default)]
    pub enum BackendKind {
        /// Real nodes on this machine.
        #[default]
        Local = "local",
        /// Simulated nodes in virtual time.
        Sim = "sim",
        /// Real nodes on multiple hosts.
        Fleet = "fleet",
        /// Unmodified programs on this machine.
        Programs = "programs",
    }
}

choices! {
    /// The clock that drives real nodes.
    pub enum Clock {
        /// Wall-clock time. Latencies include the machine's scheduling delays.
        Real = "real",
        /// Virtual time that advances only when all nodes are idle. Latencies come from the network model.
        Stepped = "stepped",
    }
}

choices! {
    /// The level of detail in a simulation.
    pub enum Fidelity {
        /// Use `quic` where it changes a figure, as with limited links, partitions or large writes, unless a run of
        /// over 200 nodes would then take more than about five CPU-minutes or 4 GB. Otherwise, use `message`.
        Auto = "auto",
        /// Simulate whole messages, and model the QUIC packets that would carry them.
        Message = "message",
        /// Simulate individual packets, running the real QUIC state machine for each connection.
        Quic = "quic",
    }
}
