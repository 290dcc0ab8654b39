//! The protocols that a program offers.

use std::sync::Arc;

use rumormill_protocol::{AnySpec, NodeId, ProtocolSpec, spec};
use rumormill_scenario::{Protocols, Scenario, ScenarioBuilder, ValueFile};

use crate::{Error, NodeFactory};

/// The available protocols by name. Each crate of protocols lists its own in a function `all`.
#[derive(Clone, Default)]
pub struct Registry {
    factories: Vec<NodeFactory>,
    protocols: Protocols,
    /// The file that the user has given for scenarios that name its hash.
    values: Option<ValueFile>,
}

/// Nodes with a task that most others do not have.
#[derive(Clone, Debug)]
pub struct SpecialNodes {
    /// The task, such as `the server`.
    pub name: &'static str,
    /// The nodes, in ascending order.
    pub nodes: Vec<NodeId>,
    /// Whether other nodes join through them.
    pub are_seeds: bool,
}

impl Extend<Arc<dyn AnySpec>> for Registry {
    /// Adds protocols. Each replaces an earlier one with the same name.
    fn extend<I: IntoIterator<Item = Arc<dyn AnySpec>>>(&mut self, specs: I) {
        for spec in specs {
            self.protocols.insert(spec.as_ref());
            self.factories.retain(|factory| factory.name() != spec.name());
            self.factories.push(NodeFactory { spec });
        }
    }
}

impl Registry {
    /// Creates a registry with the protocols of these lists.
    pub fn new(lists: impl IntoIterator<Item = Vec<Arc<dyn AnySpec>>>) -> Self {
        let mut registry = Self::default();
        registry.extend(lists.into_iter().flatten());
        registry
    }

    /// Adds a protocol, or replaces the one with the same name.
    pub fn add<P: ProtocolSpec>(&mut self) {
        self.extend([spec::<P>()]);
    }

    /// Explains a name that is no protocol. See [`Protocols::explain`].
    pub fn explain(&mut self, name: &'static str, fix: String) {
        self.protocols.explain(name, fix);
    }

    /// The protocols and their declared settings.
    pub const fn protocols(&self) -> &Protocols {
        &self.protocols
    }

    /// A builder of a scenario that can use these protocols.
    pub fn builder(&self) -> ScenarioBuilder {
        let mut builder = ScenarioBuilder::new(self.protocols.clone());
        if let Some(file) = &self.values {
            builder.offer_values(file.clone());
        }
        builder
    }

    /// The same registry for scenarios whose values come from this file.
    #[must_use]
    pub fn with_values(&self, values: Option<ValueFile>) -> Self {
        Self { values, ..self.clone() }
    }

    /// The names of all protocols, in the order in which they were added.
    pub fn names(&self) -> impl Iterator<Item = &'static str> + '_ {
        self.factories.iter().map(NodeFactory::name)
    }

    /// The names of the protocols whose nodes run in another process.
    pub fn libraries(&self) -> impl Iterator<Item = &'static str> + '_ {
        self.factories.iter().filter(|factory| factory.command().is_some()).map(NodeFactory::name)
    }

    /// Finds a protocol by its name. `option` is the source of the name, for errors.
    ///
    /// # Errors
    /// If there is no such protocol, or if the name is the recipe of a program.
    pub fn named(&self, option: &str, protocol: &str) -> Result<&NodeFactory, Error> {
        let found =
            self.protocols.find(protocol).map_err(|error| Error::BadInput(format!("{option}: {error}")))?;
        // A scenario accepts recipes too, and they have no factory.
        self.factories.iter().find(|factory| factory.name() == found.name).ok_or_else(|| {
            Error::BadInput(format!(
                "{option} names {protocol}, the recipe of a program: use run --program, or compare --programs"
            ))
        })
    }

    /// The nodes with a special task: the protocol's server, and the scenario's seed nodes.
    pub fn special_nodes(&self, scenario: &Scenario) -> Vec<SpecialNodes> {
        let factory = self.named("protocol", &scenario.protocol).ok();
        let task = factory.and_then(|factory| factory.spec.first_node_role());
        let first = task.map(|name| SpecialNodes { name, nodes: vec![NodeId(0)], are_seeds: false });
        let seeds = scenario.plan.seeds.clone();
        let name = if seeds.len() == 1 { "the seed node" } else { "the seed nodes" };
        first.into_iter().chain([SpecialNodes { name, nodes: seeds, are_seeds: true }]).collect()
    }
}
