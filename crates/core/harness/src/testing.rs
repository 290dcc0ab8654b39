//! A scenario with the settings of rumormill's own node, for tests.

use rumormill_node::NodeSettings;
use rumormill_scenario::{Protocols, RUMORMILL, ScenarioBuilder};

pub(crate) fn builder() -> ScenarioBuilder {
    let mut protocols = Protocols::default();
    protocols.add::<NodeSettings>(RUMORMILL);
    ScenarioBuilder::new(protocols)
}
