//! Reference protocols to compare against, all implementing the same trait as rumormill's own node.
//!
//! - Two baselines without gossip: [`AllToAll`] and [`Central`].
//! - Models of [`Memberlist`], with or without Serf, and of [`Cassandra`].
//! - Adapters for the unmodified [`Foca`] and iroh-gossip libraries.
//!
//! The baselines are deliberately simple and the best place to start reading. They use 16-byte member
//! IDs and no compression, since their messages are short or carry a single write.

use std::sync::Arc;

use rumormill_protocol::{AnySpec, spec};

mod all_to_all;
mod cassandra;
mod central;
mod common;
mod foca;
#[cfg(feature = "iroh")]
mod iroh;
mod memberlist;

pub use all_to_all::{AllToAll, AllToAllMessage};
pub use cassandra::{Cassandra, CassandraConfig, CassandraMessage, CassandraSettings};
pub use central::{Central, CentralConfig, CentralMessage};
pub use common::BaselineTiming;
pub use foca::{AnnounceWhenAlone, Foca, FocaConfig, FocaPacket, FocaSettings};
#[cfg(feature = "iroh")]
pub use iroh::{Iroh, IrohMessage, IrohSettings};
pub use memberlist::{
    Coordinates, MemberSelection, Memberlist, MemberlistConfig, MemberlistPacket, MemberlistSettings, Switch,
    Tags,
};

/// Returns this crate's protocols, in the order that the help lists them.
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
