//! The behaviour of a node while the operating system accepts no packets.

/// While packets are blocked, each loop of the node runs until it sends one. Then it waits for the end of the stall.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct StallDetector {
    blocked: bool,
    probe_is_stuck: bool,
    gossip_is_stuck: bool,
}

impl StallDetector {
    pub(crate) const fn block(&mut self) {
        self.blocked = true;
    }

    pub(crate) const fn is_blocked(self) -> bool {
        self.blocked
    }

    /// Ends the stall. Returns whether there was one.
    pub(crate) fn release(&mut self) -> bool {
        std::mem::take(self).blocked
    }

    /// The failure detector has sent a packet.
    pub(crate) const fn record_probe(&mut self) {
        self.probe_is_stuck = self.blocked;
    }

    /// The gossip loops have sent a packet.
    pub(crate) const fn record_gossip_round(&mut self) {
        self.gossip_is_stuck = self.blocked;
    }

    /// Whether the failure detector continues.
    pub(crate) const fn may_probe(self) -> bool {
        !self.probe_is_stuck
    }

    /// Whether the gossip loops continue.
    pub(crate) const fn may_gossip(self) -> bool {
        !self.gossip_is_stuck
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_loop_runs_until_it_sends_and_all_continue_after_the_stall() {
        let mut stall = StallDetector::default();
        stall.record_probe();
        assert!(stall.may_probe());
        stall.block();
        stall.record_probe();
        assert!(!stall.may_probe() && stall.may_gossip());
        stall.record_gossip_round();
        assert!(!stall.may_gossip());
        assert!(stall.release() && !stall.release());
        assert!(stall.may_probe() && stall.may_gossip());
    }
}
