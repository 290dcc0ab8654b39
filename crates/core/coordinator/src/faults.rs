//! Fault injection.
//!
//! Faults are identified by their index in the plan. As with [`PlannedFault::at`], times are measured from
//! `phases.fault_lead_time` before the start of the measured phase.

use std::{sync::Arc, time::Duration};

use rumormill_protocol::{Command, Contact, NodeId, NodeSet};
use rumormill_recorder::INITIAL_WRITE;
use rumormill_scenario::{Case, Direction, FaultKind, HostState, PlannedFault};

use crate::{Action, ClockRate, Impairment, address_after_changes, workload::entries};

/// Translates a scenario's faults and joins into actions on individual nodes.
pub(crate) struct FaultInjector<'a> {
    case: &'a Case,
    /// All nodes, including those that join later.
    contacts: Vec<Contact>,
}

impl<'a> FaultInjector<'a> {
    pub(crate) const fn new(case: &'a Case, contacts: Vec<Contact>) -> Self {
        Self { case, contacts }
    }

    fn faults(&self) -> &'a [PlannedFault] {
        &self.case.plan().faults
    }

    /// Returns the actions that start a fault.
    pub(crate) fn begin(&self, number: usize) -> Vec<(NodeId, Action)> {
        let fault = &self.faults()[number];
        if fault.recurrence.is_some() {
            return Vec::new();
        }

        match fault.kind {
            FaultKind::Crash | FaultKind::Restart => match fault.settings.host {
                HostState::Down => action_for_each(&fault.nodes, &Action::Crash),
                HostState::Up => action_for_each(&fault.nodes, &Action::Kill),
            },
            FaultKind::Leave => action_for_each(&fault.nodes, &Action::Command(Command::Leave)),
            FaultKind::Pause | FaultKind::Block => action_for_each(&fault.nodes, &suspend_action(fault)),
            FaultKind::Partition
            | FaultKind::Loss
            | FaultKind::Slow
            | FaultKind::Filter
            | FaultKind::Rekey => self.impair(number),
            FaultKind::Skew => self.clock_speed_actions(fault, fault.at),
            FaultKind::JoinStorm => fault.nodes.iter().flat_map(|&node| self.join(node, fault.at)).collect(),
        }
    }

    /// Returns the commands that make a new node join and write its initial keys.
    pub(crate) fn join(&self, node: NodeId, at: Duration) -> Vec<(NodeId, Action)> {
        let initial_entries = entries(self.case, node).into_iter();
        let puts = initial_entries.map(|entry| Command::Put {
            request_id: INITIAL_WRITE,
            key: entry.key,
            value: entry.value,
        });
        let join = Command::Join { seeds: self.seeds(node, at) };
        std::iter::once(join).chain(puts).map(|command| (node, Action::Command(command))).collect()
    }

    /// The seeds for a node that joins at time `at`.
    pub(crate) fn seeds(&self, node: NodeId, at: Duration) -> Vec<Contact> {
        let mut seeds = self.case.plan().seeds.clone();
        if seeds.is_empty() {
            // A rolling restart of the whole cluster leaves no fixed seeds, so use the first live nodes.
            let others = self.members(at).into_iter().map(|contact| contact.id).filter(|id| *id != node);
            seeds = others.take(self.case.cluster.seeds.count()).collect();
        }

        let mut contacts = Vec::new();
        for id in seeds {
            let address =
                address_after_changes(self.contacts[id.index()].address, self.address_changes(id, at));
            contacts.push(Contact { id, address });
        }
        contacts
    }

    /// The nodes that are up at time `at`.
    fn members(&self, at: Duration) -> Vec<Contact> {
        let plan = &self.case.plan();
        let fault_lead_time = self.case.phases.fault_lead_time;

        let mut is_up = vec![false; self.contacts.len()];
        is_up[..self.case.cluster.nodes].fill(true);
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

    /// How many times `node` has changed address by `until`.
    fn address_changes(&self, node: NodeId, until: Duration) -> u16 {
        let mut address_changes = 0u16;
        for fault in
            self.faults().iter().filter(|fault| fault.changes_address() && fault.nodes.contains(&node))
        {
            let end = fault.at + fault.duration.unwrap_or_default();
            address_changes = address_changes.saturating_add(u16::from(end <= until));
        }
        address_changes
    }

    /// Recomputes the clock rate of each of the fault's nodes. Overlapping skews multiply.
    fn clock_speed_actions(&self, fault: &PlannedFault, at: Duration) -> Vec<(NodeId, Action)> {
        let mut actions = Vec::new();
        for &node in &fault.nodes {
            let mut clock_rate = 1.0;
            for other in self.faults() {
                // Other kinds of fault have zero drift, so there is no need to filter them out.
                if is_active(other, node, at) {
                    clock_rate *= 1.0 + other.settings.drift;
                }
            }
            actions.push((node, Action::ClockRate(ClockRate::from_fraction(clock_rate))));
        }
        actions
    }

    /// Returns the actions that end a fault.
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
                    actions.push((node, Action::Restart { address_changes: self.address_changes(node, at) }));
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

    /// Starts one period of a recurring fault on its `index`th node.
    pub(crate) fn begin_period(&self, number: usize, index: usize) -> (NodeId, Action) {
        let fault = &self.faults()[number];
        (fault.nodes[index], suspend_action(fault))
    }

    /// Ends one period of a recurring fault on its `index`th node.
    pub(crate) fn end_period(&self, number: usize, index: usize, at: Duration) -> Option<(NodeId, Action)> {
        let fault = &self.faults()[number];
        self.release(fault.kind, fault.nodes[index], at)
    }

    /// Resumes or unblocks a node, unless an overlapping fault of the same kind still affects it.
    fn release(&self, kind: FaultKind, node: NodeId, at: Duration) -> Option<(NodeId, Action)> {
        let mut others = self.faults().iter().filter(|fault| fault.kind == kind);
        let action = if kind == FaultKind::Block { Action::Unblock } else { Action::Resume };
        (!others.any(|fault| is_active(fault, node, at))).then_some((node, action))
    }

    /// Impairs traffic between the two sides of a network fault.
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
            let impairment = Impairment { toward, loss, delay, udp_bytes_max };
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
        let (inside, mut outside) = match &fault.first_side {
            Some(side) => (side, fault.nodes.clone()),
            None => (&fault.nodes, self.contacts.iter().map(|contact| contact.id).collect()),
        };
        outside.retain(|node| inside.binary_search(node).is_err());
        Sides { inside: inside.clone(), outside }
    }
}

/// The two sides of a network fault.
struct Sides {
    inside: Vec<NodeId>,
    outside: Vec<NodeId>,
}

/// Whether `fault` affects `node` at time `at`.
fn is_active(fault: &PlannedFault, node: NodeId, at: Duration) -> bool {
    at.checked_sub(fault.at).is_some_and(|since| fault.is_active_on(node, since, Duration::ZERO))
}

fn action_for_each(nodes: &[NodeId], action: &Action) -> Vec<(NodeId, Action)> {
    nodes.iter().map(|&node| (node, action.clone())).collect()
}

/// The action that begins a pause or a block.
fn suspend_action(fault: &PlannedFault) -> Action {
    let drain_per_packet = fault.settings.drain_per_packet;
    if fault.kind == FaultKind::Block {
        Action::Block { read_time_per_packet: drain_per_packet }
    } else {
        Action::Pause
    }
}

fn as_u32(number: usize) -> u32 {
    u32::try_from(number).expect("a scenario has a bounded number of faults")
}
