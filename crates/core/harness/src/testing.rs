//! Test helpers.

use rumormill_node::NodeSettings;
use rumormill_scenario::{Protocols, RUMORMILL, ScenarioBuilder};

pub(crate) fn builder() -> ScenarioBuilder {
    let mut protocols = Protocols::default();
    protocols.add::<NodeSettings>(RUMORMILL);
    ScenarioBuilder::new(protocols)
}
