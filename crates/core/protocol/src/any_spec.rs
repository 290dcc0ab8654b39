//! A type-erased [`ProtocolSpec`], for use in protocol registries.

use std::{marker::PhantomData, sync::Arc};

use crate::{
    Configs, Declaration, Error, Footprint, MakeNode, PoolConfig, ProtocolSpec, Subject,
    cluster_shape::NodeSetup, make_nodes,
};

/// A dyn-compatible version of [`ProtocolSpec`], usually obtained from [`spec`].
///
/// Implement it directly only for protocols that are defined at runtime.
pub trait AnySpec: Send + Sync {
    /// The name and the [settings](ProtocolSpec::Settings).
    fn declaration(&self) -> Declaration;

    /// See [`Protocol::FIRST_NODE_ROLE`](crate::Protocol::FIRST_NODE_ROLE).
    fn first_node_role(&self) -> Option<&'static str> {
        None
    }

    /// The command that starts the nodes, if they run out of process.
    fn command(&self) -> Option<&str> {
        None
    }

    /// See [`ProtocolSpec::limits`].
    ///
    /// # Errors
    /// If the protocol cannot run in this cluster.
    fn limits(&self, setup: &NodeSetup) -> Result<PoolConfig, Error>;

    /// See [`ProtocolSpec::footprint`].
    fn footprint(&self, setup: &NodeSetup) -> Footprint {
        (self.declaration().footprint)(setup)
    }

    /// Whether the two setups produce the same node configuration.
    fn has_same_config(&self, setup: &NodeSetup, other: &NodeSetup) -> bool;

    /// Returns a node factory for one cluster.
    fn nodes(&self, setups: &Configs<NodeSetup>) -> MakeNode;
}

/// Returns the type-erased spec of protocol `P`.
pub fn spec<P: ProtocolSpec>() -> Arc<dyn AnySpec> {
    Arc::new(Typed::<P>(PhantomData))
}

struct Typed<P>(PhantomData<fn() -> P>);

pub(crate) fn settings<P: ProtocolSpec>(setup: &NodeSetup) -> &P::Settings {
    setup.settings.downcast_ref().expect("the scenario was resolved for this protocol")
}

fn config<P: ProtocolSpec>(setup: &NodeSetup) -> P::Config {
    P::config(settings::<P>(setup), &setup.cluster)
}

impl<P: ProtocolSpec> AnySpec for Typed<P> {
    fn declaration(&self) -> Declaration {
        let describe = |subject| Subject { transport: Some(P::TRANSPORT), ..subject };
        let mut declaration = Declaration::new::<P::Settings>(P::NAME, describe);
        declaration.footprint = |setup| P::footprint(settings::<P>(setup), &setup.cluster);
        declaration
    }

    fn first_node_role(&self) -> Option<&'static str> {
        P::FIRST_NODE_ROLE
    }

    fn limits(&self, setup: &NodeSetup) -> Result<PoolConfig, Error> {
        P::limits(settings::<P>(setup), &setup.cluster)
    }

    fn has_same_config(&self, setup: &NodeSetup, other: &NodeSetup) -> bool {
        config::<P>(setup) == config::<P>(other)
    }

    fn nodes(&self, setups: &Configs<NodeSetup>) -> MakeNode {
        make_nodes::<P>(setups.map(config::<P>))
    }
}
