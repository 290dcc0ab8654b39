//! Zone-aware routing, as in Grafana's dskit (`kv/memberlist/node_zone_aware_routing.go`).

use rand::seq::IndexedRandom;
use rumormill_protocol::NodeId;

use super::{Memberlist, config::ZoneRouting, member::State, table::MemberlistTable};

/// The zone and the role of each member. Real members announce both in their metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ZoneRoles {
    /// The zone of each member, by node number.
    zones: Vec<u8>,
    /// The bridges of each zone.
    bridges: Vec<Vec<NodeId>>,
}

impl ZoneRoles {
    /// Makes the first `bridges_per_zone` members of each zone its bridges. `zones` has the zone of each member, by node number.
    pub fn new(zones: Vec<u8>, bridges_per_zone: usize) -> Self {
        let mut bridges = vec![Vec::new(); zones.iter().max().map_or(0, |&last| usize::from(last) + 1)];
        for (&zone, id) in zones.iter().zip((0..).map(NodeId)) {
            let bridges = &mut bridges[usize::from(zone)];
            if bridges.len() < bridges_per_zone {
                bridges.push(id);
            }
        }
        Self { zones, bridges }
    }

    fn zone(&self, id: NodeId) -> usize {
        self.zones.get(id.index()).copied().unwrap_or_default().into()
    }

    fn is_bridge(&self, id: NodeId) -> bool {
        self.bridges[self.zone(id)].contains(&id)
    }

    /// The bridges of all zones but `zone`.
    fn bridges_outside(&self, zone: usize) -> impl Iterator<Item = NodeId> {
        let others = self.bridges.iter().enumerate().filter(move |(other, _)| *other != zone);
        others.flat_map(|(_, bridges)| bridges.iter().copied())
    }

    /// Whether a zone has listed members, but no live bridge.
    fn is_cut_off(&self, zone: usize, table: &MemberlistTable) -> bool {
        let bridges = &self.bridges[zone];
        let has_bridge =
            bridges.iter().any(|&bridge| table.member(table.latest(bridge)).state() == State::Alive);
        let mut nodes = table.listed_members().map(|member| table.renaming.node(member));
        !has_bridge && nodes.any(|id| self.zone(id) == zone && !bridges.contains(&id))
    }
}

impl ZoneRouting {
    /// Whether members of other zones are left out now.
    fn applies(self, zones: &ZoneRoles, table: &MemberlistTable) -> bool {
        match self {
            Self::Off => false,
            Self::Strict => true,
            Self::Failover => !(0..zones.bridges.len()).any(|zone| zones.is_cut_off(zone, table)),
        }
    }
}

impl Memberlist {
    /// The number of members for each push/pull. With two, a bridge also exchanges its table inside its zone.
    pub(super) fn push_pull_nodes(&self) -> usize {
        let is_bridge = self.zones.as_ref().is_some_and(|zones| zones.is_bridge(self.start.me));
        if is_bridge && self.config.zone_routing == ZoneRouting::Failover { 2 } else { 1 }
    }

    /// Chooses up to `count` random members for gossip or for a push/pull. A bridge first chooses a bridge of another zone.
    pub(super) fn choose_peers(
        &mut self,
        count: usize,
        is_eligible: impl Fn(&MemberlistTable, NodeId, State) -> bool,
    ) -> Vec<NodeId> {
        let me = self.me;
        let table = &self.table;
        let is_eligible = |id, state| id != me && is_eligible(table, id, state);
        let routing = self.config.zone_routing;
        let choice = self.config.member_choice;
        let Some(zones) = self.zones.as_deref().filter(|zones| routing.applies(zones, table)) else {
            return table.choose(choice, count, &mut self.random, is_eligible);
        };
        let own_zone = zones.zone(self.start.me);
        let is_bridge = zones.is_bridge(self.start.me);
        let mut chosen = Vec::with_capacity(count);
        if is_bridge {
            let bridges = zones.bridges_outside(own_zone).map(|node| table.latest(node));
            let bridges = bridges.filter(|&id| is_eligible(id, table.member(id).state()));
            chosen.extend(bridges.collect::<Vec<_>>().choose(&mut self.random));
        }
        let others = table.choose(choice, count - chosen.len(), &mut self.random, |id, state| {
            let node = table.renaming.node(id);
            let is_near = zones.zone(node) == own_zone || is_bridge && zones.is_bridge(node);
            is_near && is_eligible(id, state) && !chosen.contains(&id)
        });
        chosen.extend(others);
        chosen
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_members_of_each_zone_are_its_bridges() {
        let roles = ZoneRoles::new(vec![0, 1, 2, 1, 0, 0, 2, 0, 1], 2);
        let bridges: Vec<u32> = (0..9).filter(|&id| roles.is_bridge(NodeId(id))).collect();
        assert_eq!(bridges, [0, 1, 2, 3, 4, 6]);
    }
}
