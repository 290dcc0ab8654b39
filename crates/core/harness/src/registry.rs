use std::{marker::PhantomData, sync::Arc};

use rumormill_harness::{Cluster, ClusterError};
use rumormill_models::{
    AllToAll, Central, Chitchat, ChitchatConfig, Foca, FocaSettings, Gossipsub, GossipsubSettings,
    Memberlist, MemberlistSettings, Timing, Valkey, ValkeySettings,
};
use rumormill_net::{LinkConfig, MakeNode, make_nodes};
use rumormill_node::{Node, NodeSettings};
use rumormill_protocol::{Configs, NodeId, Protocol, Settings, Transport};
use rumormill_scenario::{
    Draft, FaultKind, Fidelity, PlannedFault, Protocols, RUMORMILL, Scenario, WorldKind,
};

use crate::{Failure, Sim, settings};

/// The available protocols by name, with the code that turns a scenario into the settings of each.
#[derive(Clone, Default)]
pub struct Registry {
    entries: Vec<Entry>,
    protocols: Protocols,
}

#[derive(Clone)]
struct Entry {
    protocol: &'static str,
    transport: Transport,
    /// The task of node 0 that most other nodes do not have.
    task: Option<&'static str>,
    bounds: Arc<Bounds>,
    factory: Arc<dyn Factory>,
    /// The command that starts the nodes, if they run in another process.
    command: Option<Arc<str>>,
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

/// Returns the limits for a node's connections, or an error if the scenario is too large for the protocol.
type Bounds = dyn Fn(&Scenario, WorldKind) -> Result<LinkConfig, String> + Send + Sync;

/// Creates the nodes of one protocol.
trait Factory: Send + Sync {
    /// Whether two scenarios give the protocol the same settings.
    fn is_same(&self, one: &Scenario, other: &Scenario) -> bool;

    /// The nodes for a scenario.
    fn nodes(&self, scenario: &Scenario) -> MakeNode;
}

/// A protocol `P`, and the function that reads its configuration from a scenario.
struct Typed<P, C> {
    config: C,
    protocol: PhantomData<fn() -> P>,
}

impl<P, C> Factory for Typed<P, C>
where
    P: Protocol<Config: PartialEq> + Send + 'static,
    C: Fn(&Scenario) -> P::Config + Send + Sync,
{
    fn is_same(&self, one: &Scenario, other: &Scenario) -> bool {
        (self.config)(one) == (self.config)(other)
    }

    fn nodes(&self, scenario: &Scenario) -> MakeNode {
        let mut groups = Vec::new();
        for (members, own) in scenario.groups() {
            groups.push((members, (self.config)(&own)));
        }
        make_nodes::<P>(Configs::new((self.config)(scenario), groups))
    }
}

impl Registry {
    /// Creates a registry with all built-in protocols, and with those of enabled features.
    pub fn standard() -> Self {
        let mut registry = Self::default();
        registry.add_bounded::<Node, NodeSettings>(RUMORMILL, settings::node_bounds, settings::node);
        registry.add_bounded::<AllToAll, Timing>(
            "all-to-all",
            settings::all_to_all_bounds,
            settings::all_to_all,
        );
        registry.add_bounded::<Central, Timing>("central", settings::central_bounds, settings::central);
        registry.add_bounded::<Chitchat, ChitchatConfig>(
            "chitchat",
            settings::chitchat_bounds,
            settings::chitchat,
        );
        registry.add_bounded::<Foca, FocaSettings>("foca", settings::foca_bounds, settings::foca);
        registry.add_bounded::<Gossipsub, GossipsubSettings>(
            "gossipsub",
            settings::gossipsub_bounds,
            settings::gossipsub,
        );
        registry.add_bounded::<Memberlist, MemberlistSettings>(
            "memberlist",
            settings::memberlist_bounds,
            settings::memberlist,
        );
        registry.add_bounded::<Valkey, ValkeySettings>("valkey", settings::valkey_bounds, settings::valkey);
        #[cfg(feature = "iroh")]
        registry.add::<crate::iroh::Iroh, crate::iroh::IrohSettings>("iroh", |scenario| scenario.node.read());
        registry
    }

    /// Adds a protocol, or replaces the one with the same name. The table `[node]` of a scenario then has the
    /// settings `S`. `config` reads them with `scenario.node.read::<S>()` and returns the configuration of a
    /// node.
    pub fn add<P, S>(
        &mut self,
        name: &'static str,
        config: impl Fn(&Scenario) -> P::Config + Send + Sync + 'static,
    ) where
        P: Protocol<Config: PartialEq> + Send + 'static,
        S: Settings,
    {
        self.add_bounded::<P, S>(name, |_, _| Ok(LinkConfig::default()), config);
    }

    /// Adds a protocol whose nodes run in another process, which `command` starts, and only in virtual time. They get all keys of `[node]`
    /// as text.
    pub fn add_library<P, S>(
        &mut self,
        name: &'static str,
        command: &Arc<str>,
        config: impl Fn(&Scenario) -> P::Config + Send + Sync + 'static,
    ) where
        P: Protocol<Config: PartialEq> + Send + 'static,
        S: Settings,
    {
        let bounds = move |_: &Scenario, world: WorldKind| match world.has_virtual_time() {
            true => Ok(LinkConfig::default()),
            false => Err(format!("the protocol {name} runs only in virtual time: add --on sim")),
        };
        self.add_bounded::<P, S>(name, bounds, config);
        self.protocols.open(name);
        if let Some(entry) = self.entries.last_mut() {
            entry.command = Some(Arc::clone(command));
        }
    }

    /// Adds a protocol with special limits for its connections. `bounds` returns the limits, or an error
    /// message if a scenario is too large.
    pub fn add_bounded<P, S>(
        &mut self,
        name: &'static str,
        bounds: impl Fn(&Scenario, WorldKind) -> Result<LinkConfig, String> + Send + Sync + 'static,
        config: impl Fn(&Scenario) -> P::Config + Send + Sync + 'static,
    ) where
        P: Protocol<Config: PartialEq> + Send + 'static,
        S: Settings,
    {
        self.protocols.add::<S>(name);
        self.entries.retain(|entry| entry.protocol != name);
        self.entries.push(Entry {
            protocol: name,
            transport: P::TRANSPORT,
            task: P::TASK_OF_FIRST,
            bounds: Arc::new(bounds),
            factory: Arc::new(Typed::<P, _> { config, protocol: PhantomData }),
            command: None,
        });
    }

    /// Explains a name that is no protocol. See [`Protocols::explain`].
    pub fn explain(&mut self, name: &'static str, fix: String) {
        self.protocols.explain(name, fix);
    }

    /// The protocols and their declared settings.
    pub const fn protocols(&self) -> &Protocols {
        &self.protocols
    }

    /// A draft of a scenario that can use these protocols.
    pub fn draft(&self) -> Draft {
        Draft::new(self.protocols.clone())
    }

    /// The names of all protocols, in the order in which they were added.
    pub fn names(&self) -> impl Iterator<Item = &'static str> + '_ {
        self.entries.iter().map(|entry| entry.protocol)
    }

    /// Finds the protocol that an option names.
    ///
    /// # Errors
    /// If there is no such protocol, or if it is the recipe of a program.
    pub fn named(&self, option: &str, protocol: &str) -> Result<&'static str, Failure> {
        if protocol.ends_with(".toml") {
            return Err(Failure::BadInput(format!(
                "{option} names {protocol}, the recipe of a program: use run --program, or compare --programs"
            )));
        }
        match self.protocols.find(protocol) {
            Ok(found) => Ok(found.name),
            Err(error) => Err(Failure::BadInput(format!("{option}: {error}"))),
        }
    }

    /// The command that starts the nodes of a protocol, if they run in another process.
    pub fn command(&self, protocol: &str) -> Option<&str> {
        self.find(protocol)?.command.as_deref()
    }

    /// The nodes with a task that most others do not have: the server or a primary of the protocol, and the seed nodes of the scenario.
    pub fn special_nodes(&self, scenario: &Scenario) -> Vec<SpecialNodes> {
        let protocol = self.named("protocol", &scenario.protocol).unwrap_or_default();
        let task = self.find(protocol).and_then(|entry| entry.task);
        let first = task.map(|name| SpecialNodes { name, nodes: vec![NodeId(0)], are_seeds: false });
        let seeds = scenario.plan.seeds.clone();
        let name = if seeds.len() == 1 { "the seed node" } else { "the seed nodes" };
        first.into_iter().chain([SpecialNodes { name, nodes: seeds, are_seeds: true }]).collect()
    }

    /// Whether a protocol gets the same settings from both scenarios.
    pub(crate) fn is_same(&self, protocol: &str, one: &Scenario, other: &Scenario) -> bool {
        self.find(protocol).is_some_and(|entry| entry.factory.is_same(one, other))
    }

    /// Whether a protocol sends its own UDP and TCP packets, and does not use QUIC.
    pub(crate) fn has_own_sockets(&self, protocol: &str) -> bool {
        self.find(protocol)
            .is_some_and(|entry| matches!(entry.transport, Transport::Sockets | Transport::Tcp))
    }

    /// Checks that a protocol can run a scenario in a world.
    ///
    /// # Errors
    /// If it cannot, with the reason.
    pub fn check(&self, protocol: &str, scenario: &Scenario, world: WorldKind) -> Result<(), String> {
        let Some(entry) = self.find(protocol) else { return Ok(()) };
        let moves = scenario.plan.faults.iter().any(PlannedFault::moves);
        let follows_moves = entry.transport == Transport::Quic || scenario.node.traits.follows_moves;
        if moves && !(world.has_virtual_time() && follows_moves) {
            return Err(format!(
                "fault.address is \"new\", but {protocol} on {world} cannot change an address: use --on sim with --protocol {RUMORMILL} or memberlist"
            ));
        }
        let filters = scenario.faults.iter().any(|fault| fault.kind == FaultKind::Filter);
        let has_packets = entry.transport == Transport::Sockets || scenario.run.fidelity == Fidelity::Quic;
        if filters && world.has_virtual_time() && !has_packets {
            return Err(format!(
                "fault.kind is \"filter\", but {protocol} with fidelity message has no QUIC packets: use --fidelity quic"
            ));
        }
        (entry.bounds)(scenario, world).map(drop)
    }

    /// Creates a simulated cluster.
    ///
    /// # Errors
    /// If the protocol refuses the scenario, or the cluster cannot start.
    pub fn simulate(
        &self,
        protocol: &str,
        scenario: &Scenario,
        world: &Sim,
    ) -> Result<Box<dyn Cluster>, ClusterError> {
        let (entry, links) = self.entry(protocol, scenario, crate::World::name(world))?;
        world.cluster(scenario, links, entry.factory.nodes(scenario))
    }

    /// Returns the function that creates real nodes, and the limits for their connections.
    ///
    /// # Errors
    /// If the protocol refuses the scenario.
    pub fn real_nodes(
        &self,
        protocol: &str,
        scenario: &Scenario,
        world: WorldKind,
    ) -> Result<(MakeNode, LinkConfig), ClusterError> {
        let (entry, links) = self.entry(protocol, scenario, world)?;
        Ok((entry.factory.nodes(scenario), links))
    }

    fn entry(
        &self,
        protocol: &str,
        scenario: &Scenario,
        world: WorldKind,
    ) -> Result<(&Entry, LinkConfig), ClusterError> {
        let entry =
            self.find(protocol).ok_or_else(|| ClusterError::Lost(format!("the protocol {protocol}")))?;
        let links = (entry.bounds)(scenario, world).map_err(ClusterError::Lost)?;
        Ok((entry, links))
    }

    fn find(&self, protocol: &str) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.protocol == protocol)
    }
}

#[cfg(test)]
mod tests {
    use rumormill_scenario::presets;

    use super::*;
    use crate::experiment::settings_without_effect;

    #[test]
    fn presets_set_nothing_without_effect() {
        let registry = Registry::standard();
        for preset in presets() {
            let mut draft = registry.draft();
            draft.lay_preset(preset).expect("a preset");
            for cell in draft.series().expect("a valid scenario").cells {
                let idle = settings_without_effect(&registry, &cell.scenario.protocol, &cell.scenario);
                assert_eq!(idle, [""; 0], "{preset}");
            }
        }
    }
}
