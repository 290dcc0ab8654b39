//! Turns a scenario into the settings of each protocol.

use std::{sync::Arc, time::Duration};

use rumormill_models::{
    CentralConfig, Chitchat, ChitchatConfig, FocaConfig, GossipsubConfig, MemberlistConfig,
    MemberlistSettings, Shards, Timing, ValkeyConfig, ValkeySettings, ZoneRoles, ZoneRouting,
};
use rumormill_net::{LinkConfig, connections_kept};
use rumormill_node::{Config, NodeSettings, Peers};
use rumormill_protocol::{IpVersion, MAX_MESSAGE_BYTES, NodeId};
use rumormill_scenario::{Scenario, WorldKind};

/// How long a node keeps an idle connection. Without writes, two nodes exchange messages only when one of
/// them probes the other.
const CACHED_FOR: Duration = Duration::from_secs(600);
/// Number of connections that a node with uniform peers dials at the same time. With packet loss, each can
/// take seconds.
const DIALS_UNIFORM: usize = 32;

/// Connections that a node can have in addition to two per member, for closing and duplicate connections.
const SPARE_CONNECTIONS: usize = 64;

/// The maximum number of nodes in a full mesh, for real and for simulated nodes. More need too much memory
/// and too many handshakes.
const MESH_NODES_LOCAL: usize = 250;
const MESH_NODES_SIM: usize = 2_000;

/// A message of gossipsub is longer than its write by at most this many bytes, for the topic and some lengths.
const GOSSIPSUB_OVERHEAD_BYTES: usize = 64;

/// The minimum number of primaries of Valkey, as in `valkey-cli --cluster create`.
const PRIMARIES_MIN: usize = 3;

/// The maximum number of Valkey nodes. All know each other, and a run of twice as many nodes takes 8 times as long.
const VALKEY_NODES: usize = 4_000;

/// The maximum number of foca nodes. The time of their boot grows with the cube.
const FOCA_NODES: usize = 2_000;

/// The settings of our own node.
pub fn own(scenario: &Scenario) -> NodeSettings {
    scenario.node.read()
}

pub(crate) fn node(scenario: &Scenario) -> Arc<Config> {
    let node = own(scenario);
    let prefers = node.zone_aware && node.kind_of_peers() == Peers::Sticky && !scenario.zones.is_empty();
    let zones = prefers.then(|| scenario.zone_of_nodes().into());
    Arc::new(Config { pool: Some(Arc::default()), zones, ..Config::from(&node) })
}

/// Limits for the connections of our own node. With uniform peers, nearly every message goes to a different
/// peer. So a node keeps as many idle connections as memory allows, and dials more at the same time.
pub(crate) fn node_bounds(scenario: &Scenario, _: WorldKind) -> Result<LinkConfig, String> {
    let node = own(scenario);
    Ok(match node.kind_of_peers() {
        // A node probes its partners in turn.
        Peers::Sticky => with_pauses(node.partners as u32 * node.protocol_period),
        Peers::Uniform => to_anybody(scenario),
    })
}

/// Limits for connections that are idle for up to `pause` between two messages. They must stay open.
fn with_pauses(pause: Duration) -> LinkConfig {
    let usual = LinkConfig::default();
    LinkConfig { linger: usual.linger.max(2 * pause), ..usual }
}

/// Limits for the connections of a node that contacts random members.
fn to_anybody(scenario: &Scenario) -> LinkConfig {
    let (usual, unpinned) = (LinkConfig::default(), connections_kept(scenario.nodes_ever()));
    LinkConfig {
        connections: 2 * unpinned + usual.connections,
        dials_at_once: DIALS_UNIFORM,
        unpinned,
        linger: CACHED_FOR,
        ..usual
    }
}

pub(crate) fn chitchat(scenario: &Scenario) -> ChitchatConfig {
    scenario.node.read()
}

/// chitchat uses UDP, which only simulated nodes support. A digest of all members must fit into a datagram.
pub(crate) fn chitchat_bounds(scenario: &Scenario, world: WorldKind) -> Result<LinkConfig, String> {
    if !world.has_virtual_time() {
        return Err(format!("chitchat runs in virtual time (--on sim), not on {world}"));
    }
    let most = Chitchat::nodes_max(scenario.network.ip == IpVersion::V6);
    if scenario.nodes_ever() > most {
        let asked = how_many(scenario);
        return Err(format!(
            "{asked}, but chitchat lists all members in one UDP datagram, so at most {most} nodes fit"
        ));
    }
    let restarts = restarts(scenario);
    if scenario.nodes_ever() + restarts > most {
        return Err(format!(
            "the scenario has {restarts} restarts, and chitchat lists each node once more after a restart. At most {most} fit into a \
             UDP datagram: lower cluster.nodes"
        ));
    }
    Ok(LinkConfig::default())
}

/// The number of starts after a crash or a leave.
fn restarts(scenario: &Scenario) -> usize {
    let mut restarts = 0;
    for fault in scenario.plan.faults.iter().filter(|fault| fault.kind.ends_life()) {
        let Some(lasts) = fault.lasts else { continue };
        restarts += match &fault.recurrence {
            Some(recurrence) => {
                (0..fault.nodes.len()).map(|index| recurrence.periods(index, lasts).count()).sum()
            }
            None => fault.nodes.len(),
        };
    }
    restarts
}

pub(crate) fn foca(scenario: &Scenario) -> FocaConfig {
    FocaConfig { settings: scenario.node.read(), nodes: scenario.nodes_ever() }
}

pub(crate) fn foca_bounds(scenario: &Scenario, _: WorldKind) -> Result<LinkConfig, String> {
    if scenario.nodes_ever() > FOCA_NODES {
        let asked = how_many(scenario);
        return Err(format!(
            "{asked}, but foca searches all members for each message, so at most {FOCA_NODES} nodes fit"
        ));
    }
    Ok(to_anybody(scenario))
}

pub(crate) fn gossipsub(scenario: &Scenario) -> GossipsubConfig {
    GossipsubConfig {
        settings: scenario.node.read(),
        connections: scenario.cluster.connections,
        topics: scenario.topics(),
    }
}

/// A member can be dialled by many others. rust-libp2p gives a dial 10 s, and does not limit their number. The nodes of the example
/// libp2p-gossipsub repeat a failed dial after 1 s.
pub(crate) fn gossipsub_bounds(scenario: &Scenario, _: WorldKind) -> Result<LinkConfig, String> {
    let connections = 8 * scenario.connections_max() + SPARE_CONNECTIONS;
    let longest = scenario.node.traits.write_bytes_max.unwrap_or(MAX_MESSAGE_BYTES);
    let message_bytes = longest + GOSSIPSUB_OVERHEAD_BYTES;
    let usual = LinkConfig::default();
    Ok(LinkConfig {
        connections,
        dials_at_once: connections,
        dial_timeout: Duration::from_secs(10),
        back_off_max: usual.back_off_min,
        unpinned: connections,
        message_bytes,
        ..usual
    })
}

pub(crate) fn memberlist(scenario: &Scenario) -> MemberlistConfig {
    let settings = scenario.node.read::<MemberlistSettings>();
    let roles = || Arc::new(ZoneRoles::new(scenario.zone_of_nodes(), settings.bridges_per_zone));
    let zones = (!scenario.zones.is_empty()).then(roles);
    let seeds = if settings.rejoin_interval.is_zero() { Vec::new() } else { scenario.plan.seeds.clone() };
    MemberlistConfig { settings, zones, seeds }
}

/// memberlist uses UDP and TCP, which only simulated nodes support.
pub(crate) fn memberlist_bounds(scenario: &Scenario, world: WorldKind) -> Result<LinkConfig, String> {
    let routing = scenario.node.read::<MemberlistSettings>().zone_routing;
    if routing != ZoneRouting::Off && scenario.zones.is_empty() {
        return Err(format!(
            "node.zone_routing is \"{routing}\", but the scenario has no zones: set topology or [[zones]]"
        ));
    }
    if world.has_virtual_time() {
        return Ok(LinkConfig::default());
    }
    Err(format!("memberlist runs in virtual time (--on sim), not on {world}"))
}

pub(crate) fn valkey(scenario: &Scenario) -> ValkeyConfig {
    let settings = scenario.node.read::<ValkeySettings>();
    let mut zones = scenario.zone_of_nodes();
    // Nodes that join later have no slots.
    zones.resize(scenario.cluster.nodes, 0);
    let shards = Arc::new(Shards::new(&zones, settings.replicas));
    ValkeyConfig { settings, shards, nodes: scenario.nodes_ever(), seed: scenario.run.seed }
}

/// Valkey nodes have TCP connections to each other, which only simulated nodes support.
pub(crate) fn valkey_bounds(scenario: &Scenario, world: WorldKind) -> Result<LinkConfig, String> {
    let least = PRIMARIES_MIN * (scenario.node.read::<ValkeySettings>().replicas + 1);
    if scenario.cluster.nodes < least {
        return Err(format!(
            "{}, but Valkey needs a majority after a crash, so at least {PRIMARIES_MIN} primaries: use {least} nodes or more",
            how_many(scenario)
        ));
    }
    if scenario.nodes_ever() > VALKEY_NODES {
        return Err(format!(
            "{}, but all nodes of Valkey know each other, so at most {VALKEY_NODES} fit",
            how_many(scenario)
        ));
    }
    match world.has_virtual_time() {
        true => Ok(LinkConfig::default()),
        false => Err(format!(
            "valkey runs in virtual time (--on sim), not on {world}; --program redis-cluster runs real nodes"
        )),
    }
}

pub(crate) fn all_to_all(scenario: &Scenario) -> Timing {
    scenario.node.read()
}

pub(crate) fn central(scenario: &Scenario) -> CentralConfig {
    CentralConfig { timing: all_to_all(scenario), coordinator: NodeId(0) }
}

pub(crate) fn all_to_all_bounds(scenario: &Scenario, world: WorldKind) -> Result<LinkConfig, String> {
    let nodes = scenario.nodes_ever();
    let most = if world.has_virtual_time() { MESH_NODES_SIM } else { MESH_NODES_LOCAL };
    if nodes > most {
        return Err(format!(
            "{}, but all-to-all connects all pairs of nodes, so at most {most} nodes fit in the world {}",
            how_many(scenario),
            world
        ));
    }
    central_bounds(scenario, world)
}

/// The requested number of nodes, as the start of an error message.
pub fn how_many(scenario: &Scenario) -> String {
    let nodes = scenario.cluster.nodes;
    match scenario.nodes_ever() - nodes {
        0 => format!("cluster.nodes is {nodes}"),
        more => format!("cluster.nodes is {nodes} and {more} more join later"),
    }
}

pub(crate) fn central_bounds(scenario: &Scenario, _: WorldKind) -> Result<LinkConfig, String> {
    let connections = 2 * scenario.nodes_ever() + SPARE_CONNECTIONS;
    let usual = with_pauses(scenario.node.read::<Timing>().protocol_period);
    Ok(LinkConfig { connections, peers: connections, unpinned: connections, ..usual })
}

#[cfg(test)]
mod tests {
    use rumormill_models::{Post, Rpc};
    use rumormill_protocol::{Dot, Wire};

    use super::*;
    use crate::Registry;

    #[test]
    fn connections_stay_open_between_two_probes() {
        // With the preset "wan", a node probes each of its 8 partners once in 40 s.
        for (preset, linger) in [("lan", LinkConfig::default().linger), ("wan", Duration::from_secs(80))] {
            let mut draft = Registry::standard().draft();
            draft.set(&format!("node.preset={preset}")).expect("a valid setting");
            let scenario = draft.finish().expect("a valid scenario");
            let links = node_bounds(&scenario, WorldKind::Local).expect("any number of nodes fits");
            assert_eq!(links.linger, linger, "{preset}");
        }
    }

    #[test]
    fn the_longest_write_of_gossipsub_fits_into_a_message() {
        let mut draft = Registry::standard().draft();
        draft.set("protocol=gossipsub").expect("a protocol");
        let scenario = draft.finish().expect("a valid scenario");
        let id = Dot { writer: NodeId(1), counter: 1 };
        let bytes = scenario.node.traits.write_bytes_max.expect("it has a limit") as u32;
        let longest = Rpc::Publish(Post { id, topic: 0, bytes }).sizes().payload;
        let links = gossipsub_bounds(&scenario, WorldKind::Sim).expect("any number of nodes fits");
        assert!((10 << 20..=links.message_bytes).contains(&longest));
    }
}
