//! The registry of available protocols.

use std::{collections::BTreeMap, sync::Arc};

use rumormill_protocol::{AnySpec, Declaration, Error, NodeId, ProtocolSpec, SubjectKind, spec};
use rumormill_scenario::{Case, DeclaredProtocol, Protocols, ScenarioBuilder};

use crate::NodeFactory;

/// Maps names to protocols. By convention, each protocol crate exports an `all` function to populate it.
#[derive(Clone, Default)]
pub struct Registry {
    factories: BTreeMap<String, NodeFactory>,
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
            let declaration = spec.declaration();
            self.factories.insert(declaration.name.clone(), NodeFactory { spec });
            self.protocols.declare(declaration);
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

    /// Registers a subject whose backend supplies the nodes.
    pub fn declare(&mut self, declaration: Declaration) {
        self.protocols.declare(declaration);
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

    /// The names of all subjects of this kind, in registration order.
    pub fn names(&self, kind: SubjectKind) -> impl Iterator<Item = &str> {
        self.protocols.iter().filter(move |protocol| protocol.kind == kind).map(DeclaredProtocol::name)
    }

    /// Looks up a protocol.
    ///
    /// # Errors
    /// Fails if the protocol is unknown or the name refers to a program recipe.
    pub fn named(&self, protocol: &str) -> Result<&NodeFactory, Error> {
        let factory = self.factories.get(self.protocols.find(protocol)?.name());
        factory.ok_or_else(|| Error::input(format!("`{protocol}` is a program recipe, not a protocol")))
    }

    /// Returns the nodes with a special role: the protocol's server, if any, and the seeds.
    pub fn special_nodes(&self, case: &Case) -> Vec<SpecialNodes> {
        let factory = self.named(&case.protocol).ok();
        let role = factory.and_then(|factory| factory.spec.first_node_role());
        let first = role.map(|name| SpecialNodes { name, nodes: vec![NodeId(0)], are_seeds: false });
        let seeds = case.plan().seeds.clone();
        let name = if seeds.len() == 1 { "the seed node" } else { "the seed nodes" };
        first.into_iter().chain([SpecialNodes { name, nodes: seeds, are_seeds: true }]).collect()
    }
}
