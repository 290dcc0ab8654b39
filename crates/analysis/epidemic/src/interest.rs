//! Rules by which nodes lose interest in a rumor (Demers et al., 1987).

use rumormill_protocol::Random;

use crate::{StopRule, bits::BitSet, targets::random_below};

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
