//! The description of a protocol whose type is not known. Lists of protocols contain such descriptions.

use std::{marker::PhantomData, sync::Arc};

use crate::{
    ClusterShape, Configs, Declaration, Declared, Footprint, LinkConfig, MakeNode, ProtocolSpec,
    SettingValue, Transport, Unsupported, make_nodes,
};

/// The input from which a protocol configures a node.
#[derive(Clone, Debug)]
pub struct NodeSetup {
    /// All declared settings with their values.
    pub values: Vec<(&'static str, SettingValue)>,
    /// The keys of `[node]` that the scenario sets, with their values as text.
    pub texts: Vec<(String, String)>,
    /// The cluster of the node.
    pub cluster: ClusterShape,
}

/// The methods of [`ProtocolSpec`] without its types. [`spec`] implements this trait for each protocol.
/// Implement it yourself only if a protocol is not known before the program runs.
pub trait AnySpec: Send + Sync {
    /// See [`ProtocolSpec::NAME`].
    fn name(&self) -> &'static str;

    /// The declaration of [`ProtocolSpec::Settings`].
    fn declaration(&self) -> Declaration;

    /// See [`Protocol::TRANSPORT`](crate::Protocol::TRANSPORT).
    fn transport(&self) -> Transport;

    /// See [`Protocol::FIRST_NODE_ROLE`](crate::Protocol::FIRST_NODE_ROLE).
    fn first_node_role(&self) -> Option<&'static str> {
        None
    }

    /// The command that starts the nodes, if they run in another process. `[node]` can then have any keys.
    fn command(&self) -> Option<&str> {
        None
    }

    /// See [`ProtocolSpec::limits`].
    ///
    /// # Errors
    /// If the protocol cannot run in this cluster.
    fn limits(&self, setup: &NodeSetup) -> Result<LinkConfig, Unsupported>;

    /// See [`ProtocolSpec::footprint`].
    fn footprint(&self, setup: &NodeSetup) -> Footprint;

    /// Whether both setups give a node the same configuration.
    fn is_same(&self, setup: &NodeSetup, other: &NodeSetup) -> bool;

    /// Returns the function that creates the nodes of one cluster.
    fn nodes(&self, setups: &Configs<NodeSetup>) -> MakeNode;
}

/// Returns the description of the protocol `P`.
pub fn spec<P: ProtocolSpec>() -> Arc<dyn AnySpec> {
    Arc::new(Typed::<P>(PhantomData))
}

struct Typed<P>(PhantomData<fn() -> P>);

fn config<P: ProtocolSpec>(setup: &NodeSetup) -> P::Config {
    P::config(&P::Settings::from_values(&setup.values), &setup.cluster)
}

impl<P: ProtocolSpec> AnySpec for Typed<P> {
    fn name(&self) -> &'static str {
        P::NAME
    }

    fn declaration(&self) -> Declaration {
        Declaration::new::<P::Settings>()
    }

    fn transport(&self) -> Transport {
        P::TRANSPORT
    }

    fn first_node_role(&self) -> Option<&'static str> {
        P::FIRST_NODE_ROLE
    }

    fn limits(&self, setup: &NodeSetup) -> Result<LinkConfig, Unsupported> {
        P::limits(&P::Settings::from_values(&setup.values), &setup.cluster)
    }

    fn footprint(&self, setup: &NodeSetup) -> Footprint {
        P::footprint(&P::Settings::from_values(&setup.values), &setup.cluster)
    }

    fn is_same(&self, setup: &NodeSetup, other: &NodeSetup) -> bool {
        config::<P>(setup) == config::<P>(other)
    }

    fn nodes(&self, setups: &Configs<NodeSetup>) -> MakeNode {
        make_nodes::<P>(setups.map(config::<P>))
    }
}
