use std::{sync::Arc, time::Duration};

use rumormill_metrics::INITIAL_WRITE;
use rumormill_protocol::{Command, Contact, NodeId, NodeSet};

use crate::{Action, ClockRate, Impairment, boot::random_members, moved, workload::entries};
use rumormill_scenario::{Direction, FaultKind, Host, PlannedFault, Scenario};

/// Translates faults, joins and leaves of a scenario into actions on nodes. Faults are numbered by their
/// index in the plan.
pub(crate) struct FaultInjector<'a> {
    scenario: &'a Scenario,
    /// All nodes of the run, later joiners included.
    contacts: Vec<Contact>,
}

impl<'a> FaultInjector<'a> {
    pub(crate) const fn new(scenario: &'a Scenario, contacts: Vec<Contact>) -> Self {
        Self { scenario, contacts }
    }

    fn faults(&self) -> &'a [PlannedFault] {
        &self.scenario.plan.faults
    }

    /// The actions at the start of a fault.
    pub(crate) fn begin(&self, number: usize) -> Vec<(NodeId, Action)> {
        let fault = &self.faults()[number];
        if fault.recurrence.is_some() {
            return Vec::new();
        }
        match fault.kind {
            FaultKind::Crash | FaultKind::Restart => match fault.settings.host {
                Host::Down => action_for_each(&fault.nodes, &Action::Crash),
                Host::Up => action_for_each(&fault.nodes, &Action::Kill),
            },
            FaultKind::Leave => action_for_each(&fault.nodes, &Action::Command(Command::Leave)),
            FaultKind::Pause | FaultKind::Block => action_for_each(&fault.nodes, &hold_action(fault)),
            FaultKind::Partition
            | FaultKind::Loss
            | FaultKind::Slow
            | FaultKind::Filter
            | FaultKind::Rekey => self.impair(number),
            FaultKind::Skew => self.clock_speed_actions(fault, fault.at),
            FaultKind::JoinStorm => fault.nodes.iter().flat_map(|&node| self.join(node, fault.at)).collect(),
        }
    }

    /// A new node joins at a time after the start of the measured phase, and writes its own keys.
    pub(crate) fn join(&self, node: NodeId, at: Duration) -> Vec<(NodeId, Action)> {
        let initial_entries = entries(self.scenario, node).into_iter();
        let puts = initial_entries.map(|entry| Command::Put {
            number: INITIAL_WRITE,
            key: entry.key,
            value: entry.value,
        });
        let join = Command::Join { seeds: self.seeds(node, at) };
        std::iter::once(join).chain(puts).map(|command| (node, Action::Command(command))).collect()
    }

    /// The seeds for a node that joins at a time after the start of the measured phase.
    pub(crate) fn seeds(&self, node: NodeId, at: Duration) -> Vec<Contact> {
        if self.scenario.node.traits.dials_random_members {
            return random_members(self.scenario, &self.members(at), node, at).unwrap_or_default();
        }
        let mut seeds = self.scenario.plan.seeds.clone();
        if seeds.is_empty() {
            // In a rolling restart of all nodes there are no fixed seeds, so the first nodes that are up serve.
            let others = self.members(at).into_iter().map(|contact| contact.id).filter(|id| *id != node);
            seeds = others.take(self.scenario.cluster.seeds).collect();
        }
        let mut contacts = Vec::new();
        for id in seeds {
            let address = moved(self.contacts[id.index()].address, self.address_changes(id, at));
            contacts.push(Contact { id, address });
        }
        contacts
    }

    /// The nodes that are up at a time after the start of the measured phase.
    fn members(&self, at: Duration) -> Vec<Contact> {
        let plan = &self.scenario.plan;
        let fault_lead_time = self.scenario.phases.fault_lead_time;
        let mut is_up = vec![false; self.contacts.len()];
        is_up[..self.scenario.cluster.nodes].fill(true);
        for (_, node) in plan.joins.iter().filter(|(joined, _)| fault_lead_time + *joined <= at) {
            is_up[node.index()] = true;
        }
        for fault in self.faults().iter().filter(|fault| fault.kind == FaultKind::JoinStorm && fault.at <= at)
        {
            for node in &fault.nodes {
                is_up[node.index()] = true;
            }
        }
        for (_, node) in plan.leaves.iter().filter(|(left, _)| fault_lead_time + *left <= at) {
            is_up[node.index()] = false;
        }
        for fault in self.faults().iter().filter(|fault| fault.kind.stops_nodes()) {
            for node in fault.nodes.iter().filter(|node| fault.is_down(**node, at)) {
                is_up[node.index()] = false;
            }
        }
        self.contacts.iter().filter(|contact| is_up[contact.id.index()]).copied().collect()
    }

    /// How often the address of a node has changed, up to a time after the beginning of the measured phase.
    fn address_changes(&self, node: NodeId, until: Duration) -> u16 {
        let mut moves = 0u16;
        for fault in self.faults().iter().filter(|fault| fault.moves() && fault.nodes.contains(&node)) {
            let end = fault.at + fault.duration.unwrap_or_default();
            moves = moves.saturating_add(u16::from(end <= until));
        }
        moves
    }

    /// Sets the clock speed of a fault's nodes, at a time after the start of the measured phase. Overlapping
    /// clock skews of one node multiply.
    fn clock_speed_actions(&self, fault: &PlannedFault, at: Duration) -> Vec<(NodeId, Action)> {
        let mut actions = Vec::new();
        for &node in &fault.nodes {
            let mut clock_rate = 1.0;
            for other in self.faults() {
                // Faults other than a clock skew have a drift of 0, so they leave the pace unchanged.
                if is_active(other, node, at) {
                    clock_rate *= 1.0 + other.settings.drift;
                }
            }
            actions.push((node, Action::ClockRate(ClockRate::from_fraction(clock_rate))));
        }
        actions
    }

    /// The actions at the end of a fault.
    pub(crate) fn end(&self, number: usize) -> Vec<(NodeId, Action)> {
        let fault = &self.faults()[number];
        if fault.recurrence.is_some() {
            return Vec::new();
        }
        let Some(duration) = fault.duration else { return Vec::new() };
        let at = fault.at + duration;
        match fault.kind {
            FaultKind::Crash | FaultKind::JoinStorm => Vec::new(),
            FaultKind::Leave | FaultKind::Restart => {
                let mut actions = Vec::new();
                for &node in &fault.nodes {
                    actions.push((node, Action::Restart { moves: self.address_changes(node, at) }));
                    let join = Command::Join { seeds: self.seeds(node, at) };
                    actions.push((node, Action::Command(join)));
                }
                actions
            }
            FaultKind::Pause | FaultKind::Block => {
                fault.nodes.iter().filter_map(|&node| self.release(fault.kind, node, at)).collect()
            }
            FaultKind::Partition
            | FaultKind::Loss
            | FaultKind::Slow
            | FaultKind::Filter
            | FaultKind::Rekey => {
                action_for_each(&self.senders(fault), &Action::Heal { fault: as_u32(number) })
            }
            FaultKind::Skew => self.clock_speed_actions(fault, at),
        }
    }

    /// The action when a recurring fault begins at one of its nodes, given by the index of the node.
    pub(crate) fn begin_period(&self, number: usize, index: usize) -> (NodeId, Action) {
        let fault = &self.faults()[number];
        (fault.nodes[index], hold_action(fault))
    }

    /// The action when one period of a recurring fault ends at one of its nodes, at a time after the start
    /// of the measured phase.
    pub(crate) fn end_period(&self, number: usize, index: usize, at: Duration) -> Option<(NodeId, Action)> {
        let fault = &self.faults()[number];
        self.release(fault.kind, fault.nodes[index], at)
    }

    /// Ends a pause or block of a node, unless another fault of this kind still affects the node.
    fn release(&self, kind: FaultKind, node: NodeId, at: Duration) -> Option<(NodeId, Action)> {
        let mut others = self.faults().iter().filter(|fault| fault.kind == kind);
        let action = if kind == FaultKind::Block { Action::Unblock } else { Action::Resume };
        (!others.any(|fault| is_active(fault, node, at))).then_some((node, action))
    }

    /// Disturbs the packets between the two groups of a fault.
    fn impair(&self, number: usize) -> Vec<(NodeId, Action)> {
        let fault = &self.faults()[number];
        let loss = if fault.kind.is_partition() { 1.0 } else { fault.settings.loss };
        let udp_bytes_max = (fault.kind == FaultKind::Filter).then_some(fault.settings.max_udp_bytes);
        let sides = self.sides(fault);
        let inside = Arc::new(NodeSet::from_iter(sides.inside));
        let outside = Arc::new(NodeSet::from_iter(sides.outside));
        let mut actions = Vec::new();
        for node in self.senders(fault) {
            let toward = Some(if inside.contains(node) { outside.clone() } else { inside.clone() });
            let delay = fault.settings.delay;
            let impairment = Impairment { toward, loss, delay, udp_bytes_max, decides: None };
            actions.push((node, Action::Impair { fault: as_u32(number), impairment }));
        }
        actions
    }

    /// The nodes whose outgoing packets a network fault affects.
    fn senders(&self, fault: &PlannedFault) -> Vec<NodeId> {
        let Sides { inside, outside } = self.sides(fault);
        match fault.settings.direction {
            Direction::Both => {
                let mut all = [inside, outside].concat();
                all.sort_unstable();
                all
            }
            Direction::Out => inside,
            Direction::In => outside,
        }
    }

    fn sides(&self, fault: &PlannedFault) -> Sides {
        let (inside, mut outside) = match &fault.apart {
            Some(side) => (side, fault.nodes.clone()),
            None => (&fault.nodes, self.contacts.iter().map(|contact| contact.id).collect()),
        };
        outside.retain(|node| inside.binary_search(node).is_err());
        Sides { inside: inside.clone(), outside }
    }
}

/// The two groups of nodes between which a network fault affects packets.
struct Sides {
    inside: Vec<NodeId>,
    outside: Vec<NodeId>,
}

/// Whether a fault affects a node at a time after the start of the measured phase.
fn is_active(fault: &PlannedFault, node: NodeId, at: Duration) -> bool {
    at.checked_sub(fault.at).is_some_and(|since| fault.disturbs(node, since, Duration::ZERO))
}

fn action_for_each(nodes: &[NodeId], action: &Action) -> Vec<(NodeId, Action)> {
    nodes.iter().map(|&node| (node, action.clone())).collect()
}

/// The action that begins a pause or a block.
fn hold_action(fault: &PlannedFault) -> Action {
    let reading = fault.settings.drain_per_packet;
    if fault.kind == FaultKind::Block { Action::Block { reading } } else { Action::Pause }
}

fn as_u32(number: usize) -> u32 {
    u32::try_from(number).expect("a scenario has a bounded number of faults")
}
