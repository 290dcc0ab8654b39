//! Failure detection (`FailureDetector`). Phi convicts a member, and only an echo response revives it.

use std::f64::consts::LOG10_E;

use rumormill_protocol::{Event, NodeId, Time};

use super::{
    Cassandra, GOSSIP_INTERVAL, MAX_ROUND_TIME,
    arrival_window::{ArrivalWindow, Sampling, WINDOW_SIZE},
    member::Liveness,
    message::{REQUEST_TIMEOUT, Verb},
    past_gossip::HeartbeatIntervalModel,
};

impl Cassandra {
    const fn sampling(&self) -> Sampling {
        Sampling { window_size: WINDOW_SIZE, max_interval: self.config.settings.fd_max_interval }
    }

    /// The steady-state arrival window in a cluster of `nodes` nodes.
    pub(super) fn steady_state_arrivals(&self, now: Time, nodes: usize) -> ArrivalWindow {
        // The probability of an extra exchange with a seed, if the first target wasn't one.
        let seed_fraction = (self.seeds.len() as f64 / (nodes.max(2) - 1) as f64).min(1.0);
        let gossip = HeartbeatIntervalModel {
            nodes,
            period: GOSSIP_INTERVAL + MAX_ROUND_TIME / 2,
            fanout: 1.0 + (1.0 - seed_fraction) * seed_fraction,
        };

        let sampling = self.sampling();
        // The rounds of two nodes drift apart, so all pairs have the same mean.
        ArrivalWindow::full(now, gossip.mean_interval(sampling.max_interval, self.start.seed), sampling)
    }

    pub(super) fn record_heartbeat(&mut self, now: Time, node: NodeId) {
        let sampling = self.sampling();
        self.members[node.index()].arrivals.record(now, sampling);
    }

    /// Resets the member's arrival window, unless it restarted before being convicted.
    pub(super) fn handle_new_generation(&mut self, now: Time, node: NodeId) {
        self.echoes.remove(&node);
        let member = &mut self.members[node.index()];
        if member.liveness == Liveness::Up {
            member.liveness = Liveness::Restarted;
            self.record_heartbeat(now, node);
            self.links.close(node);
            return;
        }

        member.arrivals = ArrivalWindow::new(now, self.config.settings.fd_initial_value);
        if member.liveness == Liveness::Unknown {
            member.liveness = Liveness::New;
        }
    }

    /// Sends an echo to a member that isn't up, unless one is outstanding (`markAlive`). Called for
    /// every received state.
    pub(super) fn send_echo(&mut self, now: Time, node: NodeId) {
        let member = &self.members[node.index()];
        if member.liveness == Liveness::Up {
            return;
        }
        if member.version.is_shut_down() {
            return self.mark_down(node);
        }

        if self.echoes.get(&node).is_none_or(|expires| *expires <= now) {
            self.echoes.insert(node, now + REQUEST_TIMEOUT);
            self.links.send(now, node, Verb::EchoRequest);
        }
    }

    pub(super) fn handle_echo_response(&mut self, now: Time, from: NodeId) {
        if self.echoes.remove(&from).is_some_and(|expires| expires > now) {
            let liveness = &mut self.members[from.index()].liveness;
            self.alive += usize::from(!liveness.is_live());
            *liveness = Liveness::Up;
            self.links.out.emit(Event::Alive(from));
        }
    }

    /// Convicts members whose phi exceeds the threshold (`doStatusCheck`).
    ///
    /// A local pause makes every member look silent, so it is followed by a grace period.
    pub(super) fn check_members(&mut self, now: Time) {
        let settings = &self.config.settings;
        if self.checked_at.replace(now).is_some_and(|last| now - last > settings.max_local_pause) {
            self.convicts_from = now + settings.max_local_pause;
        }
        if now < self.convicts_from {
            return;
        }

        let threshold = settings.phi_convict_threshold;
        for node in self.others(Liveness::is_live) {
            let missed = self.members[node.index()].arrivals.missed_intervals(now);
            if missed.is_some_and(|missed| missed * LOG10_E > threshold) {
                self.mark_down(node);
            }
        }
    }

    /// Marks a member as unreachable (`markDead` and `markAsShutdown`).
    pub(super) fn mark_down(&mut self, node: NodeId) {
        let member = &mut self.members[node.index()];
        let (liveness, event) = match member.version.is_shut_down() {
            true => (Liveness::ShutDown, Event::Left(node)),
            false => (Liveness::Down, Event::DeclaredDead(node)),
        };
        if member.liveness == liveness {
            return;
        }

        self.alive -= usize::from(member.liveness.is_live());
        member.liveness = liveness;
        self.echoes.remove(&node);
        self.links.close(node);
        self.links.out.emit(event);
    }
}
