//! The state of all nodes during one epidemic.

use rumormill_protocol::Random;

use crate::{
    Epidemic, Spread, StopRule, Trajectory,
    bits::BitSet,
    targets::{TargetSampler, random_below},
};

/// Tracks which nodes are informed and which are still spreading the rumor. Nodes only become informed in
/// [`Self::advance`], so all calls in a round see the same state.
pub(crate) struct Population {
    nodes: u32,
    spread: Spread,
    targets: TargetSampler,
    informed: BitSet,
    spreading: BitSet,
    /// The rule for stopping. `None` if nodes never stop.
    interest: Option<StopRuleState>,
    /// Nodes that got a useful copy since the last call of `advance`. A node can appear several times.
    newly_informed: Vec<u32>,
    copies: u64,
    /// The sum of all arrival times, in rounds.
    arrival_sum: f64,
    last_arrival: f64,
}

impl Population {
    /// Starts with one random node that knows the rumor.
    pub(crate) fn new(epidemic: &Epidemic, random: &mut Random) -> Self {
        let nodes = epidemic.nodes;
        let mut population = Self {
            nodes,
            spread: epidemic.spread,
            targets: TargetSampler::new(nodes, epidemic.fanout),
            informed: BitSet::new(nodes),
            spreading: BitSet::new(nodes),
            interest: StopRuleState::new(nodes, epidemic.stop, epidemic.k),
            newly_informed: Vec::new(),
            copies: 0,
            arrival_sum: 0.0,
            last_arrival: 0.0,
        };

        let source = random_below(nodes, random);
        population.informed.insert(source);
        population.spreading.insert(source);
        population
    }

    pub(crate) const fn nodes(&self) -> u32 {
        self.nodes
    }

    /// Whether the epidemic has ended. If nodes never stop, this is when all know the rumor. Otherwise it is
    /// when all have stopped.
    pub(crate) const fn is_over(&self) -> bool {
        match self.interest {
            None => self.informed.count() == self.nodes,
            Some(_) => self.spreading.count() == 0,
        }
    }

    /// Whether a call of this node could transfer a copy.
    pub(crate) fn should_call(&self, node: u32) -> bool {
        self.spread != Spread::Push || self.spreading.contains(node)
    }

    /// Runs one round of calls, skipping nodes whose calls can't transfer anything.
    pub(crate) fn call_all(&mut self, random: &mut Random) {
        if self.spread != Spread::Push {
            for node in 0..self.nodes {
                self.call(node, random);
            }
            return;
        }

        for word in 0..self.spreading.words() {
            for node in self.spreading.word(word) {
                self.call(node, random);
            }
        }
    }

    /// A node calls `fanout` others.
    #[inline(always)]
    pub(crate) fn call(&mut self, caller: u32, random: &mut Random) {
        self.targets.draw(caller, random);
        for index in 0..self.targets.drawn().len() {
            let callee = self.targets.drawn()[index];
            match self.spread {
                Spread::Push => self.send(caller, callee),
                Spread::PushPull if self.spreading.contains(caller) => self.send(caller, callee),
                Spread::Pull | Spread::PushPull => self.send(callee, caller),
            }
        }
    }

    /// Sends a copy to the recipient, if the sender spreads the rumor.
    #[inline(always)]
    fn send(&mut self, sender: u32, recipient: u32) {
        if !self.spreading.contains(sender) {
            return;
        }

        self.copies += 1;
        let needed = !self.informed.contains(recipient);
        if needed {
            self.newly_informed.push(recipient);
        }
        if let Some(interest) = &mut self.interest {
            interest.record_copy(sender, needed);
        }
    }

    /// Ends a cycle of all nodes that spread the rumor.
    pub(crate) fn end_all_cycles(&mut self, random: &mut Random) {
        if self.interest.is_none() {
            return;
        }
        for word in 0..self.spreading.words() {
            for node in self.spreading.word(word) {
                self.end_cycle(node, random);
            }
        }
    }

    /// Ends a cycle of a node. Has no effect if the node does not spread the rumor.
    pub(crate) fn end_cycle(&mut self, node: u32, random: &mut Random) {
        let Some(interest) = &mut self.interest else { return };
        if self.spreading.contains(node) && interest.end_cycle(node, random) {
            self.spreading.remove(node);
        }
    }

    /// Informs the nodes that received a copy. `now` is in rounds.
    pub(crate) fn advance(&mut self, now: f64) {
        if self.newly_informed.is_empty() {
            return;
        }

        let before = self.informed.count();
        for node in self.newly_informed.drain(..) {
            if self.informed.insert(node) {
                self.spreading.insert(node);
            }
        }
        self.arrival_sum += now * f64::from(self.informed.count() - before);
        self.last_arrival = now;
    }

    pub(crate) fn into_trajectory(self) -> Trajectory {
        let informed = self.informed.count();
        Trajectory {
            residue: f64::from(self.nodes - informed) / f64::from(self.nodes),
            traffic: self.copies as f64 / f64::from(self.nodes),
            // The source knew the rumor from the start, so the mean leaves it out.
            mean_arrival: self.arrival_sum / f64::from((informed - 1).max(1)),
            last_arrival: self.last_arrival,
        }
    }
}

/// Per-node state of the stop rule.
pub(crate) struct StopRuleState {
    stop: StopRule,
    k: u32,
    /// The nodes that sent a copy in their current cycle, and the nodes that sent a useful one.
    sent: BitSet,
    useful: BitSet,
    /// For each node, the number of cycles that count toward its stop. Empty if the stop rule has no counter.
    counts: Vec<u32>,
}

impl StopRuleState {
    /// `None` if nodes never stop.
    pub(crate) fn new(nodes: u32, stop: StopRule, k: u32) -> Option<Self> {
        if stop == StopRule::Never {
            return None;
        }

        let observed = if stop.is_feedback() { nodes } else { 0 };
        let counted = if stop.is_counter() { nodes as usize } else { 0 };
        let sent = BitSet::new(observed);
        let useful = BitSet::new(observed);
        Some(Self { stop, k, sent, useful, counts: vec![0; counted] })
    }

    /// Records a sent copy, and whether the receiver needed it.
    pub(crate) fn record_copy(&mut self, sender: u32, needed: bool) {
        if !self.stop.is_feedback() {
            return;
        }
        self.sent.insert(sender);
        if needed {
            self.useful.insert(sender);
        }
    }

    /// Ends a spreading node's cycle and returns whether it loses interest.
    pub(crate) fn end_cycle(&mut self, node: u32, random: &mut Random) -> bool {
        if self.stop.is_feedback() {
            let sent = self.sent.remove(node);
            let useful = self.useful.remove(node);
            if useful && self.stop.is_counter() {
                self.counts[node as usize] = 0;
            }
            if useful || !sent {
                return false;
            }
        }

        if !self.stop.is_counter() {
            return random_below(self.k, random) == 0;
        }
        let count = &mut self.counts[node as usize];
        *count += 1;
        *count == self.k
    }
}
