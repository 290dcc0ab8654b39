//! A small gossip protocol with planted bugs, for tests.
//!
//! The correct protocol notices all crashes, and recovers from each fault. Each [`Bug`] is a mistake that authors of
//! gossip libraries make. The setting `node.bug` plants one.

mod bug;
mod heartbeats;
mod message;

use bug::HeartbeatSettings;
pub use bug::{Bug, Change};
use heartbeats::Heartbeats;
use rumormill_session::Registry;

/// The usual protocols and `heartbeats`.
pub fn registry() -> Registry {
    let mut registry = Registry::standard();
    registry.add::<Heartbeats, HeartbeatSettings>("heartbeats", |scenario| scenario.node.read());
    registry
}
