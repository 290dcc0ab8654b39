//! The timers of a node: when it wants to be woken, and what it does then.

use rumormill_protocol::{Output, Time};

use crate::{
    node::{Node, Stage, StallDetector},
    replication::SyncTimer,
};

/// The timers of a node. Timers that are due together run in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Timer {
    /// Dial overdue partners, or compute the partners again.
    Neighbors,
    /// A suspicion runs out.
    Suspicion,
    /// Repeat a ping, ask helpers, or report a missing ack as a helper.
    Probe,
    /// Start a protocol period.
    Period,
    Gossip,
    /// Send writes that waited for a batch.
    Batch,
    SyncRound,
    /// Request missing writes from the next peer.
    CatchUp,
    /// Dial all seeds, or release them after the join.
    Seeds,
    /// Stop waiting for the writes of earlier generations.
    LocalWrites,
    /// Drop the names and keys of members that have left.
    Expiry,
    /// Request announced writes that did not arrive.
    Missing,
    SyncMaintenance,
    Election,
    Consensus,
    /// Flood membership updates.
    Flood,
}

impl Timer {
    const ALL: [Self; 16] = [
        Self::Neighbors,
        Self::Suspicion,
        Self::Probe,
        Self::Period,
        Self::Gossip,
        Self::Batch,
        Self::SyncRound,
        Self::CatchUp,
        Self::Seeds,
        Self::LocalWrites,
        Self::Expiry,
        Self::Missing,
        Self::SyncMaintenance,
        Self::Election,
        Self::Consensus,
        Self::Flood,
    ];

    /// Whether this timer waits while the operating system accepts no packets. Suspicions and leases decide that themselves.
    const fn is_held(self, stall: StallDetector) -> bool {
        match self {
            Self::Suspicion | Self::Election | Self::Consensus => false,
            Self::Probe | Self::Period => !stall.may_probe(),
            _ => !stall.may_gossip(),
        }
    }
}

impl Node {
    /// The time of a timer, if it runs.
    fn deadline(&self, timer: Timer) -> Option<Time> {
        match timer {
            Timer::Neighbors => self.cx.neighbors.next_deadline(),
            Timer::Suspicion => self.membership.next_suspicion(),
            Timer::Probe => self.membership.next_probe_step(),
            Timer::Period => Some(self.membership.next_period()),
            Timer::Gossip => self.cx.next_gossip,
            Timer::Batch => self.replication.replica.next_batch(),
            Timer::Flood => self.membership.next_flood(&self.cx).map(|at| at.max(self.cx.now)),
            Timer::SyncRound => self.replication.strategy.deadline(SyncTimer::Round),
            Timer::CatchUp => self.replication.replica.next_source(),
            Timer::Seeds => self.seeds_due,
            Timer::LocalWrites => self.replication.next_recovery(),
            Timer::Expiry => self.cx.members.next_expiry().map(|at| at.max(self.cx.now)),
            Timer::Missing => self.replication.replica.next_request(),
            Timer::SyncMaintenance => self.replication.strategy.deadline(SyncTimer::Maintenance),
            Timer::Election => self.quorum.next_election(),
            Timer::Consensus => self.quorum.next_consensus(),
        }
    }

    /// The time of the next timer. Timers that must wait for blocked packets do not count.
    pub(super) fn next_deadline(&self) -> Option<Time> {
        const NEVER: Time = Time(u64::MAX);
        let mut first = NEVER;
        for timer in Timer::ALL {
            if let Some(at) = self.deadline(timer)
                && at < first
                && !timer.is_held(self.cx.stall)
            {
                first = at;
            }
        }
        (first != NEVER).then_some(first)
    }

    /// Runs all timers that are due.
    pub(super) fn run_timers(&mut self) {
        for timer in Timer::ALL {
            if timer == Timer::Election {
                self.finish();
            }
            if self.deadline(timer).is_some_and(|at| at <= self.cx.now) && !timer.is_held(self.cx.stall) {
                self.run(timer);
            }
        }
    }

    fn run(&mut self, timer: Timer) {
        let cx = &mut self.cx;
        match timer {
            Timer::Neighbors => self.update_neighbors(),
            Timer::Suspicion => self.membership.expire_suspicions(cx),
            Timer::Probe => self.membership.continue_probes(cx),
            Timer::Period => self.begin_period(),
            Timer::Gossip => self.gossip(),
            Timer::Batch => self.replication.replica.send_batches(cx),
            Timer::Flood => self.flood(),
            Timer::SyncRound | Timer::SyncMaintenance => {
                self.replication.strategy.handle_timeout(&mut self.replication.replica, cx);
            }
            Timer::CatchUp => self.replication.replica.request_next(cx),
            Timer::Seeds if cx.stage == Stage::Joining => self.dial_seeds(),
            Timer::Seeds => self.release_seeds(),
            Timer::LocalWrites => self.replication.end_recovery(cx),
            Timer::Expiry => {
                for member in self.membership.expire_left_members(cx) {
                    self.replication.replica.expire(cx, member);
                }
            }
            Timer::Missing => self.replication.strategy.request_missing(&mut self.replication.replica, cx),
            Timer::Election => self.quorum.run_election(cx),
            Timer::Consensus => self.quorum.run_consensus(cx),
        }
    }

    fn update_neighbors(&mut self) {
        let cx = &mut self.cx;
        for peer in cx.neighbors.take_overdue_dials(cx.now) {
            cx.output(Output::Connect(peer));
        }
        if cx.neighbors.is_recompute_due(cx.now) {
            self.choose_neighbors();
        }
    }

    /// Starts a protocol period with a probe.
    fn begin_period(&mut self) {
        self.membership.begin_period(&self.cx);
        self.ping_seeds();
        if let Some(probed) = self.membership.probe(&mut self.cx) {
            self.offer_names(probed);
            if self.cx.config.is_sticky() {
                self.send_pending(probed);
            }
        }
        self.membership.check_suspects(&mut self.cx);
        self.membership.check_recently_dead(&mut self.cx);
        self.membership.ping_dead(&mut self.cx);
    }
}
