//! A small gossip protocol with planted bugs, for tests.
//!
//! Without a bug, the protocol detects every crash and recovers from every fault. Setting `node.bug`
//! plants a [`Bug`], each of which is a typical mistake in gossip libraries.

mod bug;
mod heartbeats;
mod message;

use std::sync::Arc;

pub(crate) use bug::Bug;
use heartbeats::Heartbeats;
use rumormill_protocol::{AnySpec, spec};

/// Returns the protocol, named `heartbeats`.
pub(crate) fn all() -> Vec<Arc<dyn AnySpec>> {
    vec![spec::<Heartbeats>()]
}
