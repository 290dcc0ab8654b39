//! Protocols for comparison: two baselines without gossip, models of memberlist (with or without Serf) and
//! Cassandra, and the libraries foca and iroh-gossip. They implement the same trait as our own node.
//!
//! [`all`] lists them. Read [`AllToAll`] and [`Central`] first. Their documentation explains how each works, how fast it detects
//! failures, and what it cannot do. Both are as simple as possible. They compress nothing, because their
//! messages are short or contain single writes. They identify members by 16 bytes in all messages.

use std::sync::Arc;

use rumormill_protocol::{AnySpec, spec};

mod all_to_all;
mod cassandra;
mod central;
mod codec;
mod core;
mod deadlines;
mod foca;
#[cfg(feature = "iroh")]
mod iroh;
mod memberlist;
mod outbox;
mod roster;
mod timing;
mod writer_version;
mod writes;

pub use all_to_all::{AllToAll, AllToAllMessage};
pub use cassandra::{Cassandra, CassandraConfig, CassandraMessage, CassandraSettings};
pub use central::{Central, CentralConfig, CentralMessage};
pub use foca::{AnnounceWhenAlone, BroadcastMethod, Foca, FocaConfig, FocaPacket, FocaSettings};
#[cfg(feature = "iroh")]
pub use iroh::{Iroh, IrohMessage, IrohSettings};
pub use memberlist::{
    Coordinates, MemberSelection, Memberlist, MemberlistConfig, MemberlistPacket, MemberlistSettings, Switch,
    Tags,
};
pub use timing::BaselineTiming;

/// Lists the protocols of this crate, in the order of the help. All commands know each protocol in this list.
pub fn all() -> Vec<Arc<dyn AnySpec>> {
    vec![
        spec::<AllToAll>(),
        spec::<Cassandra>(),
        spec::<Central>(),
        spec::<Foca>(),
        spec::<Memberlist>(),
        #[cfg(feature = "iroh")]
        spec::<Iroh>(),
    ]
}
