//! The `workload.writers` key.

use rumormill_protocol::settings::{Syntax, value_schema};
use schemars::Schema;
use smart_default::SmartDefault;
use toml::Value;

use crate::{NodeSelector, settings::syntax::node_selector::Amount};

pub(crate) const KEY: &str = "workload.writers";

/// The nodes that write.
#[derive(Clone, Debug, PartialEq, SmartDefault)]
pub struct Writers {
    /// A count or a percentage.
    #[default(NodeSelector::Percent(100.0))]
    amount: NodeSelector,
}

impl Syntax for Writers {
    type Parsed = Self;

    fn read(value: &Value) -> Option<Self> {
        let amount = Amount::read(value).filter(|amount| amount.count(1) > 0)?;
        Some(Self { amount })
    }

    fn write(writers: Self) -> Value {
        Amount::write(writers.amount)
    }

    fn schema() -> Schema {
        value_schema(
            &["integer", "string"],
            r#"a positive count, or a percentage above "0%" and up to "100%""#,
        )
    }
}

impl Writers {
    /// The number of writers in a cluster of `nodes` nodes.
    pub(crate) fn count(&self, nodes: usize) -> usize {
        self.amount.count(nodes)
    }
}
