//! Models blocking sends while the operating system isn't accepting packets.

/// While the socket is blocked, the probe and gossip loops each run until their next send and then stall.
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

    /// Records a send by the failure detector.
    pub(crate) const fn record_probe(&mut self) {
        self.probe_is_stuck = self.blocked;
    }

    /// Records a send by a gossip loop.
    pub(crate) const fn record_gossip_round(&mut self) {
        self.gossip_is_stuck = self.blocked;
    }

    pub(crate) const fn may_probe(self) -> bool {
        !self.probe_is_stuck
    }

    pub(crate) const fn may_gossip(self) -> bool {
        !self.gossip_is_stuck
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stall_blocks_each_loop_after_its_first_send() {
        let mut stall = StallDetector::default();
        stall.record_probe();
        assert!(stall.may_probe());

        stall.block();
        stall.record_probe();
        assert!(!stall.may_probe());
        assert!(stall.may_gossip());
        stall.record_gossip_round();
        assert!(!stall.may_gossip());

        assert!(stall.release());
        assert!(!stall.release());
        assert!(stall.may_probe());
        assert!(stall.may_gossip());
    }
}
