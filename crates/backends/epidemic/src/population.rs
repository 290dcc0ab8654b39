//! The state of all nodes during one epidemic.

use rumormill_protocol::Random;
use rumormill_scenario::Spread;

use crate::{
    Epidemic, Trajectory,
    bits::BitSet,
    interest::StopRuleState,
    targets::{TargetSampler, random_below},
    trajectory::Arrivals,
};

/// Calls between checks for an interruption, which amounts to a few milliseconds.
const CALLS_BETWEEN_CHECKS: u32 = 1 << 18;

/// Tracks which nodes are informed and which are still spreading the rumor. Nodes only become informed in
/// [`Self::advance`], so all calls in a round see the same state.
pub(crate) struct Population<'a> {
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
    arrivals: Arrivals,
    is_interrupted: &'a dyn Fn() -> bool,
    calls_until_check: u32,
    is_aborted: bool,
}

impl<'a> Population<'a> {
    /// Starts with one random node that knows the rumor.
    pub(crate) fn new(
        epidemic: &Epidemic,
        random: &mut Random,
        is_interrupted: &'a dyn Fn() -> bool,
    ) -> Self {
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
            arrivals: Arrivals::new(nodes),
            is_interrupted,
            calls_until_check: 0,
            is_aborted: false,
        };

        let source = random_below(nodes, random);
        population.informed.insert(source);
        population.spreading.insert(source);
        population.arrivals.record_arrivals(0.0, 1, 0);
        population
    }

    pub(crate) const fn nodes(&self) -> u32 {
        self.nodes
    }

    /// Whether the epidemic has ended. If nodes never stop, this is when all know the rumor. Otherwise it is
    /// when all have stopped. An interrupted epidemic has also ended.
    pub(crate) const fn is_over(&self) -> bool {
        let is_finished = match self.interest {
            None => self.informed.count() == self.nodes,
            Some(_) => self.spreading.count() == 0,
        };
        is_finished || self.is_aborted
    }

    /// Counts calls, and regularly checks for an interruption.
    #[inline(always)]
    fn count_calls(&mut self, calls: u32) {
        match self.calls_until_check.checked_sub(calls) {
            Some(left) => self.calls_until_check = left,
            None => {
                self.calls_until_check = CALLS_BETWEEN_CHECKS;
                self.is_aborted |= (self.is_interrupted)();
            }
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
        self.count_calls(self.targets.drawn().len() as u32);
        if self.is_aborted {
            return;
        }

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
        self.arrivals.record_arrivals(now, self.informed.count() - before, self.copies);
    }

    /// The result. `None` after an interruption.
    pub(crate) fn into_trajectory(self) -> Option<Trajectory> {
        (!self.is_aborted).then(|| self.arrivals.into_trajectory(self.copies))
    }
}
