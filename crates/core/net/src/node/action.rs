//! Commands and faults that the coordinator applies to nodes.

use std::time::Duration;

use rumormill_protocol::Command;
use serde::{Deserialize, Serialize};

use crate::{ClockRate, Impairment};

/// A command or fault applied to a single node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Action {
    /// Sends a command to the node's protocol.
    Command(Command),
    /// Crashes the node, which goes silent without leaving the cluster. Its address stays reserved.
    Crash,
    /// Restarts the node with the same ID and certificate but no data, crashing it first if necessary. It
    /// stays idle until it is told to join.
    Restart {
        /// How many times the node has changed address during the run. See
        /// [`address_after_changes`](crate::address_after_changes).
        address_changes: u16,
    },
    /// Freezes the node until [`Action::Resume`], like `SIGSTOP`. Incoming packets and commands are queued,
    /// packets only up to a limit.
    Pause,
    /// Ends [`Action::Pause`].
    Resume,
    /// Blocks the node's network I/O until [`Action::Unblock`], and notifies its protocol. The node keeps
    /// running while packets accumulate in bounded FIFO queues in both directions.
    Block {
        /// How long a simulated node takes to read each queued packet once it is unblocked.
        read_time_per_packet: Duration,
    },
    /// Ends [`Action::Block`] and delivers the queued packets.
    Unblock,
    /// Sets the speed of the node's clock.
    ClockRate(ClockRate),
    /// Reverts an [`Action::Impair`].
    Heal {
        /// The ID of the fault to revert.
        fault: u32,
    },
    /// Like [`Action::Crash`], but the host stays up, so its kernel closes the node's TCP connections and
    /// refuses new ones.
    Kill,
    /// Impairs the node's outgoing packets, on top of the base network conditions and any other faults.
    ///
    /// All actions of a fault share one node set, so they use a separate encoding between processes. This
    /// variant must stay last, or skipping it would shift the other variants' indices on deserialization.
    #[serde(skip)]
    Impair {
        /// The fault's ID, for use with [`Action::Heal`].
        fault: u32,
        /// The loss and delay that the fault adds.
        impairment: Impairment,
    },
}
