//! The registry of available protocols.

use std::sync::Arc;

use rumormill_protocol::{AnySpec, Error, ExternalDeclaration, NodeId, ProtocolSpec, spec};
use rumormill_scenario::{Protocols, Scenario, ScenarioBuilder};

use crate::NodeFactory;

/// Maps names to protocols. By convention, each protocol crate exports an `all` function to populate it.
#[derive(Clone, Default)]
pub struct Registry {
    factories: Vec<NodeFactory>,
    protocols: Protocols,
}

/// Nodes with a special role, such as a server or the seeds.
#[derive(Clone, Debug)]
pub struct SpecialNodes {
    /// The role, such as `the server`.
    pub name: &'static str,
    /// The nodes, in ascending order.
    pub nodes: Vec<NodeId>,
    /// Whether other nodes join through them.
    pub are_seeds: bool,
}

impl Extend<Arc<dyn AnySpec>> for Registry {
    /// Adds protocols, replacing any with the same name.
    fn extend<I: IntoIterator<Item = Arc<dyn AnySpec>>>(&mut self, specs: I) {
        for spec in specs {
            self.protocols.insert(spec.as_ref());
            self.factories.retain(|factory| factory.name() != spec.name());
            self.factories.push(NodeFactory { spec });
        }
    }
}

impl Registry {
    /// Creates a registry from several lists of protocols.
    pub fn new(lists: impl IntoIterator<Item = Vec<Arc<dyn AnySpec>>>) -> Self {
        let mut registry = Self::default();
        registry.extend(lists.into_iter().flatten());
        registry
    }

    /// Adds a protocol, or replaces the one with the same name.
    pub fn add<P: ProtocolSpec>(&mut self) {
        self.extend([spec::<P>()]);
    }

    /// Registers what a program's recipe declares.
    pub fn add_program(&mut self, recipe: &'static str, declaration: ExternalDeclaration) {
        self.protocols.add_program(recipe, declaration);
    }

    /// Registers a hint to show when the user selects an unavailable protocol.
    /// See [`Protocols::add_hint`].
    pub fn add_unavailable_hint(&mut self, name: &'static str, hint: String) {
        self.protocols.add_hint(name, hint);
    }

    /// The protocols and their declared settings.
    pub const fn protocols(&self) -> &Protocols {
        &self.protocols
    }

    /// Returns a scenario builder that knows about these protocols.
    pub fn builder(&self) -> ScenarioBuilder {
        ScenarioBuilder::new(self.protocols.clone())
    }

    /// All protocol names, in registration order.
    pub fn names(&self) -> impl Iterator<Item = &'static str> + '_ {
        self.factories.iter().map(NodeFactory::name)
    }

    /// The names of the protocols whose nodes run in another process.
    pub fn libraries(&self) -> impl Iterator<Item = &'static str> + '_ {
        self.factories.iter().filter(|factory| factory.command().is_some()).map(NodeFactory::name)
    }

    /// Looks up a protocol.
    ///
    /// # Errors
    /// Fails if the protocol is unknown or the name refers to a program recipe.
    pub fn named(&self, protocol: &str) -> Result<&NodeFactory, Error> {
        let found = self.protocols.find(protocol)?;
        // `find` also accepts recipes, which have no factory.
        self.factories.iter().find(|factory| factory.name() == found.name).ok_or_else(|| {
            Error::input(format!("`{protocol}` is a program recipe, not a protocol"))
                .hint("recipes contain shell commands, so pass one that you trust to `--program`")
        })
    }

    /// Returns the nodes with a special role: the protocol's server, if any, and the seeds.
    pub fn special_nodes(&self, scenario: &Scenario) -> Vec<SpecialNodes> {
        let factory = self.named(&scenario.protocol).ok();
        let role = factory.and_then(|factory| factory.spec.first_node_role());
        let first = role.map(|name| SpecialNodes { name, nodes: vec![NodeId(0)], are_seeds: false });
        let seeds = scenario.plan.seeds.clone();
        let name = if seeds.len() == 1 { "the seed node" } else { "the seed nodes" };
        first.into_iter().chain([SpecialNodes { name, nodes: seeds, are_seeds: true }]).collect()
    }
}
