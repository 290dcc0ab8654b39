//! How a scenario spells the values that aren't plain numbers or names, and the paths of its keys.

pub(crate) mod link_rate;
pub(crate) mod name;
pub(crate) mod node_selector;
pub(crate) mod paths;
pub(crate) mod seeds;
pub(crate) mod values;
pub(crate) mod write_rate;
pub(crate) mod writers;
