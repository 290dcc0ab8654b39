use std::time::Duration;

use rumormill_protocol::Command;
use serde::{Deserialize, Serialize};

use crate::{ClockRate, Impairment};

/// An action on a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Action {
    /// Sends a command to the node's protocol.
    Command(Command),
    /// The node crashes: it sends and answers nothing more, without a goodbye. Its address stays reserved.
    Crash,
    /// Restarts a crashed node with the same id and certificate, but without its data. It sends nothing until
    /// it gets a join command. A running node crashes first.
    Restart {
        /// The number of address changes of the node since the run began. See [`moved`](crate::moved).
        moves: u16,
    },
    /// Freezes the node until [`Action::Resume`], like a process after SIGSTOP. It reads, sends and computes
    /// nothing. Packets and commands wait in queues of limited length.
    Pause,
    /// Ends [`Action::Pause`].
    Resume,
    /// Blocks the node's network traffic until [`Action::Unblock`], while the node continues to run. Packets
    /// in both directions wait in order in queues of limited length. The node's protocol learns that its
    /// packets are blocked.
    Block {
        /// The time that a simulated node needs to read each queued packet after the block.
        reading: Duration,
    },
    /// Ends [`Action::Block`] and delivers the queued packets.
    Unblock,
    /// Sets the speed of the node's clock.
    ClockRate(ClockRate),
    /// Ends the [`Action::Impair`] of this fault.
    Heal {
        /// The number of the fault.
        fault: u32,
    },
    /// Like [`Action::Crash`], but the host stays up. Its kernel closes the node's TCP connections, and refuses new ones.
    Kill,
    /// Adds a network fault to all packets that this node sends. It adds to the network's own conditions and
    /// to other faults. Other processes get it in another form, because the actions of a fault share a set of
    /// nodes. The skipped variant must be the last one, so that the others have the same numbers at both ends.
    #[serde(skip)]
    Impair {
        /// The number of the fault, which [`Action::Heal`] refers to.
        fault: u32,
        /// The loss and delay that the fault adds.
        impairment: Impairment,
    },
}
