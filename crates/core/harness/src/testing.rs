//! A scenario with the settings of rumormill's own node, for tests.

use rumormill_node::NodeSettings;
use rumormill_scenario::{Draft, Protocols, RUMORMILL};

pub(crate) fn draft() -> Draft {
    let mut protocols = Protocols::default();
    protocols.add::<NodeSettings>(RUMORMILL);
    Draft::new(protocols)
}
