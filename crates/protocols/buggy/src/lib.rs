//! A small gossip protocol with planted bugs, for tests.
//!
//! The correct protocol notices all crashes, and recovers from each fault. Each [`Bug`] is a mistake that authors of
//! gossip libraries make. The setting `node.bug` plants one.

mod bug;
mod heartbeats;
mod message;

use std::sync::Arc;

pub use bug::{Bug, CodeChange};
use heartbeats::Heartbeats;
use rumormill_protocol::{AnySpec, spec};

/// Lists the protocols of this crate: only `heartbeats`.
pub fn all() -> Vec<Arc<dyn AnySpec>> {
    vec![spec::<Heartbeats>()]
}
