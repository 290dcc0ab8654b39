//! Protocols for comparison: baselines without gossip, memberlist with and without Serf, gossipsub, Cassandra,
//! chitchat, Valkey, and the library foca. They implement the same trait as rumormill's own node.
//!
//! [`all`] lists them. Read [`AllToAll`] and [`Central`] first. Their documentation explains how each works, how fast it detects
//! failures, and what it cannot do. Both are as simple as possible. They compress nothing, because their
//! messages are short or contain single writes. They identify members by 16 bytes in all messages.

use std::sync::Arc;

use rumormill_protocol::{AnySpec, spec};

mod all_to_all;
mod arrivals;
mod cassandra;
mod central;
mod chitchat;
mod codec;
mod core;
mod deadlines;
mod foca;
mod gossipsub;
#[cfg(feature = "iroh")]
mod iroh;
mod memberlist;
mod outbox;
mod past_gossip;
mod roster;
mod timing;
mod valkey;
mod writer_version;
mod writes;

pub use all_to_all::{AllToAll, AllToAllMessage};
pub use cassandra::{Cassandra, CassandraConfig, CassandraMessage, CassandraSettings};
pub use central::{Central, CentralConfig, CentralMessage};
pub use chitchat::{Chitchat, ChitchatConfig, ChitchatPacket};
pub use foca::{AnnounceWhenAlone, BroadcastMethod, Foca, FocaConfig, FocaPacket, FocaSettings};
pub use gossipsub::{Gossipsub, GossipsubConfig, GossipsubSettings, Post, Rpc};
#[cfg(feature = "iroh")]
pub use iroh::{Iroh, IrohMessage, IrohSettings};
pub use memberlist::{
    Coordinates, MemberChoice, Memberlist, MemberlistConfig, MemberlistPacket, MemberlistSettings, Renaming,
    Switch, Tags, ZoneRoles, ZoneRouting,
};
pub use timing::BaselineTiming;
pub use valkey::{BusMessage as ValkeyMessage, ShardLayout, Valkey, ValkeyConfig, ValkeySettings};

/// Lists the protocols of this crate, in the order of the help. All commands know each protocol in this list.
pub fn all() -> Vec<Arc<dyn AnySpec>> {
    vec![
        spec::<AllToAll>(),
        spec::<Cassandra>(),
        spec::<Central>(),
        spec::<Chitchat>(),
        spec::<Foca>(),
        spec::<Gossipsub>(),
        spec::<Memberlist>(),
        spec::<Valkey>(),
        #[cfg(feature = "iroh")]
        spec::<Iroh>(),
    ]
}
