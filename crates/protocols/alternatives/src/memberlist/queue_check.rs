//! Serf's periodic queue depth check, which logs warnings and drops excess messages.

use std::time::Duration;

use rumormill_protocol::{Event, QueueStats, Time};

use super::{Memberlist, choices::Tags, gossip::next_tick, wire::MemberlistMessage};

/// Serf's `QueueCheckInterval`.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// The check's timer and counters.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct QueueChecks {
    /// The time of the next check. `None` if the queues are empty.
    pub(super) next: Option<Time>,
    warnings: u64,
    dropped: u64,
}

/// Queue depth limits, in messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Limits {
    /// Depth at which a warning is logged (`QueueDepthWarning`).
    warning: usize,
    /// Depth above which messages are dropped (`MaxQueueDepth`, `MinQueueDepth`).
    depth_max: usize,
}

impl Limits {
    /// Nomad uses Serf's defaults. Consul effectively disables the warning and scales the maximum depth
    /// with cluster size (`lib/serf.go`).
    fn for_cluster(tags: Tags, members: usize) -> Self {
        match tags {
            Tags::None | Tags::Nomad => Self { warning: 128, depth_max: 4_096 },
            Tags::Consul => Self { warning: 1_000_000, depth_max: (2 * members).max(4_096) },
        }
    }
}

impl Memberlist {
    /// Schedules the next check if there is something to check.
    pub(super) fn schedule_queue_check(&mut self, now: Time) {
        if self.queue_checks.next.is_none() && self.serf.has_broadcasts() {
            // Reuse the gossip timer's relative phase.
            let fraction = self.gossip_phase.as_secs_f64() / self.config.gossip_interval.as_secs_f64();
            self.queue_checks.next = Some(next_tick(now, CHECK_INTERVAL, CHECK_INTERVAL.mul_f64(fraction)));
        }
    }

    /// Runs a check if one is due.
    pub(super) fn check_queues(&mut self, now: Time) {
        if self.queue_checks.next.is_none_or(|at| at > now) {
            return;
        }
        self.queue_checks.next = None;

        let limits = Limits::for_cluster(self.config.tags, self.table.known_count());
        for queue in [&mut self.serf.intents, &mut self.serf.events] {
            // Serf logs one warning for the depth, and another if it drops messages.
            let is_long = queue.len() >= limits.warning;
            let dropped = queue.prune(limits.depth_max);
            if is_long {
                self.queue_checks.warnings += 1;
            }
            if !dropped.is_empty() {
                self.queue_checks.warnings += 1;
            }

            self.queue_checks.dropped += dropped.len() as u64;
            for message in dropped {
                if let MemberlistMessage::Event(event) = message {
                    self.out.emit(Event::Dropped(event.dot));
                }
            }
        }
    }

    pub(super) fn count_queues(&self) -> QueueStats {
        QueueStats {
            members: self.broadcasts.len(),
            intents: self.serf.intents.len(),
            writes: self.serf.events.len() + self.user_messages.queue.len(),
            dropped: self.queue_checks.dropped,
            warnings: self.queue_checks.warnings,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_consul_has_a_limit_that_grows_with_the_cluster() {
        assert_eq!(Limits::for_cluster(Tags::None, 10_000), Limits { warning: 128, depth_max: 4_096 });
        assert_eq!(Limits::for_cluster(Tags::Consul, 100).depth_max, 4_096);
        assert_eq!(
            Limits::for_cluster(Tags::Consul, 10_000),
            Limits { warning: 1_000_000, depth_max: 20_000 }
        );
    }
}
