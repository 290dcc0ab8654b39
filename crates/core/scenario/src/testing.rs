//! The protocols of the program, for tests.

use rumormill_models::{BaselineTiming, FocaSettings, MemberlistSettings};
use rumormill_node::NodeSettings;

use crate::{Protocols, RUMORMILL, ScenarioBuilder};

pub(crate) fn protocols() -> Protocols {
    let mut protocols = Protocols::default();
    protocols.add::<NodeSettings>(RUMORMILL);
    protocols.add::<BaselineTiming>("all-to-all");
    protocols.add::<BaselineTiming>("central");
    protocols.add::<FocaSettings>("foca");
    protocols.add::<MemberlistSettings>("memberlist");
    protocols
}

pub(crate) fn builder() -> ScenarioBuilder {
    ScenarioBuilder::new(protocols())
}

pub(crate) fn preset(name: &str) -> ScenarioBuilder {
    let mut builder = builder();
    builder.apply_preset(name).expect("a preset");
    builder
}
