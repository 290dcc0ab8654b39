//! Turns the events of a run into figures, without I/O. [`Recorder`] has the events, `inspection` the final state, and `figures` the result.

mod bits;
mod catch_up;
mod concerns;
mod conflicts;
mod convergence;
mod cut_off;
mod disappeared;
mod failures;
mod false_alarms;
mod false_deaths;
mod faults;
mod figures;
mod inspection;
mod last_deliveries;
mod leaders;
mod lives;
mod misjudged;
mod over_time;
mod pending;
mod receivers;
mod restarts;
mod settlements;
mod shards;
mod staleness;
mod stalls;
mod truth;
mod turnover;
mod writes;
mod zones;

use std::{ops::Range, time::Duration};

use rumormill_metrics::{ConcernKind, Membership, Opinion, Opinions};
use rumormill_protocol::{Dot, Event, Key, NodeId, Time, Unreported, is_shared};
use rumormill_scenario::{CountedNodes, FaultKind, PlannedFault, Scenario};

use crate::{
    Cluster, Delivery, Stamped,
    boot::{INITIAL, initial_writes, replaced_writes},
};
use catch_up::CatchUp;
use concerns::Concerns;
use conflicts::Conflicts;
use disappeared::Disappeared;
use failures::Failures;
use false_alarms::FalseAlarms;
use false_deaths::FalseDeaths;
use faults::Faults;
use leaders::Leaders;
use lives::Lives;
use misjudged::Misjudged;
use restarts::Restarts;
use settlements::Settlements;
use shards::Shards;
use turnover::Turnover;
use writes::{Arrival, Asked, Writes};
use zones::ZoneTimes;
pub(crate) use zones::Zones;

/// Turns events into the figures of convergence, detection, membership and faults. Events and actions must
/// arrive in the order of time.
///
/// A node is live from the start or its join until it crashes or leaves, and again after a restart. A write
/// counts for each node that is live at the write's scheduled time. A restarted or new node counts only after
/// it has caught up with the others. Only nodes that are live for the whole run count as observers of
/// failures. The final inspection covers all nodes that are live at the end.
///
/// Latencies of writes start at the *scheduled* time, detection times start at the failure. A node that
/// applied a write also has all earlier writes of the same writer, including overwritten ones that were never
/// sent. A node that only received a write may lack earlier ones. If a node never gets a write, the time
/// until the end of the run counts as a lower bound. A write is ignored if its writer crashed and no live
/// node has the write.
///
/// A false suspicion of a live node counts if it exists in the measured phase. A false death counts until the end of the run.
/// After a restart or join, an observer's status of the node is false only once the observer has reported the new
/// generation as alive. Earlier reports are late news about the previous generation.
#[derive(Debug)]
pub(crate) struct Recorder {
    measured: Range<Time>,
    lives: Lives,
    faults: Faults,
    writes: Writes,
    disappeared: Disappeared,
    catch_up: CatchUp,
    /// Conflicts between writes to shared keys. `None` if there are no such keys.
    conflicts: Option<Conflicts>,
    failures: Failures,
    turnover: Turnover,
    restarts: Restarts,
    suspicions: FalseAlarms,
    deaths: FalseAlarms,
    false_deaths: FalseDeaths,
    misjudged: Misjudged,
    concerns: Concerns,
    pub(crate) opinions: Opinions,
    membership: Membership,
    leaders: Leaders,
    settlements: Settlements,
    shards: Shards,
    zones: Zones,
    /// Whether each node knows only some members. In that case the run does not wait until all nodes know
    /// about joins, leaves and failures.
    has_partial_views: bool,
}

impl Recorder {
    /// Creates a recorder for `residents` nodes of the boot and `newcomers` that join later. Each node makes
    /// `booted` initial writes, which do not count. Other writes count if their scheduled time is in the
    /// measured phase. Faults are numbered by their index in `faults`.
    pub(crate) fn new(
        residents: usize,
        newcomers: usize,
        measured: Range<Time>,
        booted: u64,
        faults: Vec<PlannedFault>,
    ) -> Self {
        Self {
            lives: Lives::new(residents, newcomers),
            faults: Faults::new(faults),
            writes: Writes::new(measured.clone(), booted),
            disappeared: Disappeared::default(),
            catch_up: CatchUp::new(residents, booted > 0),
            conflicts: None,
            failures: Failures::default(),
            turnover: Turnover::default(),
            restarts: Restarts::default(),
            suspicions: FalseAlarms::new(measured.clone()),
            deaths: FalseAlarms::new(measured.clone()),
            false_deaths: FalseDeaths::new(measured.start),
            misjudged: Misjudged::default(),
            concerns: Concerns::default(),
            opinions: Opinions::default(),
            membership: Membership::default(),
            leaders: Leaders::new(residents + newcomers, residents, measured.start),
            settlements: Settlements::default(),
            shards: Shards::new(measured.start),
            zones: Zones::default(),
            has_partial_views: false,
            measured,
        }
    }

    /// Creates the recorder of a run whose warm-up begins at `start`.
    pub(crate) fn of_run(scenario: &Scenario, cluster: &dyn Cluster, start: Time) -> Self {
        let (phases, nodes) = (&scenario.phases, cluster.nodes());
        let residents = scenario.cluster.nodes.min(nodes);
        let begin = start + phases.warm_up;
        let (measured, faults) = (begin..begin + phases.measure, scenario.plan.faults.clone());
        let booted = initial_writes(scenario) as u64;
        let mut recorder = Self::new(residents, nodes - residents, measured, booted, faults);
        for writer in (0..residents as u32).map(NodeId) {
            let replaced = replaced_writes(scenario, writer);
            if replaced > 0 {
                recorder.writes.began_with(Dot { writer, counter: booted + replaced });
            }
        }
        recorder.zones = Zones::of_scenario(scenario);
        recorder.writes.topics = scenario.topics();
        recorder.writes.from_origin = cluster.equipment().writes_count_from_origin;
        if scenario.workload.counted == CountedNodes::Healthy {
            recorder.writes.ignored = recorder.faults.all_hit();
        }
        // A probe that began during a fault can fail up to one protocol period later.
        recorder.faults.late_alarms = scenario.node.traits.period;
        recorder.has_partial_views = has_partial_views(scenario, cluster);
        recorder.conflicts = (scenario.workload.hot_keys > 0).then(|| Conflicts::new(nodes));
        recorder
    }

    /// The run ended at this time.
    pub(crate) fn finish(&mut self, end: Time) {
        self.leaders.pass(end);
    }

    /// A node will be asked to write a key. `at` is the scheduled time. Returns the number of the write.
    pub(crate) fn intend(&mut self, writer: NodeId, at: Time, key: &Key) -> u64 {
        self.writes.intend(Asked { writer, at, shared: is_shared(key).then(|| key.clone()) })
    }

    /// Some nodes were asked to propose values for a slot. `at` is the scheduled time.
    pub(crate) fn intend_to_settle(&mut self, slot: u64, at: Time, proposers: Vec<NodeId>) {
        self.settlements.intend(slot, at, proposers);
    }

    /// The measured phase begins now. False alarms that exist at this moment count.
    pub(crate) fn begin_measured(&mut self) {
        for member in self.suspicions.members().collect::<Vec<_>>() {
            self.suspicions.count(member);
        }
        for member in self.deaths.members().collect::<Vec<_>>() {
            for observer in self.deaths.holders(member) {
                self.falsely_dead(self.measured.start, observer, member);
            }
        }
    }

    /// An observer considers a live member dead in the measured phase or later. All figures and stories about false deaths begin here,
    /// so that they have the same cases.
    fn falsely_dead(&mut self, at: Time, observer: NodeId, member: NodeId) {
        let pair = [observer, member];
        let kind = self.false_deaths.declared(at, pair, &self.faults, &self.zones);
        if kind != ConcernKind::DeathByPartition {
            let is_healthy = !self.faults.hit(member, observer);
            self.misjudged.declared(at, pair, is_healthy, self.faults.latest_outage());
        }
        self.concerns.note(kind, member, at, observer);
    }

    /// A fault begins now. All earlier events must have been recorded, and no later ones.
    pub(crate) fn begin(&mut self, fault: usize, at: Time) {
        let fault = self.faults.begin(fault, at, &self.lives);
        let (kind, nodes, returns) = (fault.kind, fault.nodes.clone(), fault.lasts.is_some());
        for node in nodes {
            match kind {
                FaultKind::JoinStorm => self.join(node, at),
                FaultKind::Leave if !returns => self.leave(node, at),
                FaultKind::Crash => self.crash(node, at),
                kind if kind.ends_life() => self.stop(node, at),
                _ => {}
            }
        }
        self.divide_shards(kind, at);
        self.observe(at);
    }

    /// A new node joins now. All earlier events must have been recorded, and no later ones.
    pub(crate) fn joined(&mut self, node: NodeId, at: Time) {
        self.join(node, at);
        self.observe(at);
    }

    /// A node leaves now. All earlier events must have been recorded, and no later ones.
    pub(crate) fn left(&mut self, node: NodeId, at: Time) {
        self.leave(node, at);
        self.observe(at);
    }

    fn join(&mut self, node: NodeId, at: Time) {
        self.come(node, at);
        self.turnover.joined(at, node, &self.lives);
    }

    fn come(&mut self, node: NodeId, at: Time) {
        let needs_data = self.catch_up.begin(node);
        self.lives.begin(node, at, needs_data);
        self.leaders.back(at, node);
        self.restarts.returned(at, node);
    }

    fn leave(&mut self, node: NodeId, at: Time) {
        let buried = self.deaths.holders(node);
        self.gone(node, at);
        self.turnover.left(at, node, &self.lives);
        buried.into_iter().for_each(|observer| self.turnover.misses(at, observer, node, &self.lives));
    }

    /// A node crashes. Observers that already considered it dead will not report it again, so their false
    /// death becomes a detection.
    fn crash(&mut self, node: NodeId, at: Time) {
        let [suspects, buried] = [&self.suspicions, &self.deaths].map(|held| held.holders(node));
        self.gone(node, at);
        self.failures.crashed(node, at);
        if !(suspects.is_empty() && buried.is_empty()) {
            self.failures.suspected(at, node);
        }
        buried.into_iter().for_each(|observer| self.failures.declared_dead(at, observer, node));
    }

    /// A node stops, and starts again later.
    fn stop(&mut self, node: NodeId, at: Time) {
        let buried_by = self.deaths.holders(node);
        self.gone(node, at);
        self.restarts.stopped(at, node, &buried_by);
    }

    /// A pause of a node begins or ends.
    pub(crate) fn set_paused(&mut self, node: NodeId, at: Time, still: bool) {
        if still {
            self.leaders.pause(at, node);
        } else {
            self.leaders.resume(at, node);
        }
        self.shards.set_paused(at, node, still);
    }

    fn gone(&mut self, node: NodeId, at: Time) {
        self.turnover.gone(at, node, self.lives.is_throughout(node));
        self.lives.end(node, at);
        self.writes.gone(node);
        self.catch_up.gone(node);
        self.leaders.gone(at, node);
        self.shards.gone(at, node);
        self.restarts.gone(at, node);
        if let Some(conflicts) = &mut self.conflicts {
            conflicts.forgot(node);
        }
        self.suspicions.gone(node);
        for observer in self.deaths.holders(node) {
            self.give_up_death(at, observer, node);
        }
        for member in self.deaths.members().collect::<Vec<_>>() {
            self.give_up_death(at, node, member);
        }
        self.deaths.gone(node);
    }

    /// An observer gives up a false death.
    fn give_up_death(&mut self, at: Time, observer: NodeId, member: NodeId) {
        self.misjudged.ended(at, [observer, member]);
        if self.deaths.give_up(observer, member) {
            self.false_deaths.ended(at, [observer, member], &self.zones);
        }
    }

    /// A fault ends now. All earlier events must have been recorded, and no later ones.
    pub(crate) fn end(&mut self, fault: usize, at: Time) {
        let planned = self.faults.end(fault, at);
        let kind = planned.kind;
        if kind.ends_life() {
            planned.nodes.clone().into_iter().for_each(|node| self.come(node, at));
        }
        self.faults.await_nodes(fault, self.lives.not_known_again());
        self.divide_shards(kind, at);
        self.observe(at);
    }

    /// A fault of this kind begins or ends.
    fn divide_shards(&mut self, kind: FaultKind, at: Time) {
        if kind.cuts_off() {
            self.shards.divided(at, |one, other| self.faults.separate_now(one, other));
        }
    }

    /// Records an event. Events of one node must be in order, and events of different nodes roughly in order.
    pub(crate) fn event(&mut self, Stamped { at, node, event, delivery }: Stamped) {
        if !self.lives.is_up(node, at) {
            return;
        }
        if at >= self.measured.start {
            let opinion = match event {
                Event::Alive(member) => Some(("alive", member)),
                Event::Suspected(member) => Some(("suspect", member)),
                Event::DeclaredDead(member) => Some(("dead", member)),
                Event::Left(member) => Some(("left", member)),
                _ => None,
            };
            if let Some((believes, NodeId(about))) = opinion {
                let at_us = micros(at - self.measured.start);
                self.opinions.add(Opinion { at_us, node: node.0, believes, about });
            }
        }
        match event {
            Event::Wrote { .. } | Event::Refused { .. } | Event::Applied(_) | Event::Received(_) => {
                self.write_event(at, node, event, delivery);
            }
            Event::Conflict(one, two) => {
                if let Some(conflicts) = &mut self.conflicts {
                    conflicts.reported(one, two);
                }
            }
            Event::Lost(dot) => {
                let pair = [node, dot.writer];
                let is_healthy = !self.faults.hit(pair[0], pair[1]) && !self.faults.hit(pair[1], pair[0]);
                if at >= self.measured.start {
                    self.disappeared.lost(at, node, dot, is_healthy && self.lives.is_up(dot.writer, at));
                }
            }
            // Only stories need these.
            Event::Ignored(_) | Event::Dropped(_) => return,
            Event::LeaderChosen { leader, term } => self.leaders.follow(at, node, Some((leader, term))),
            Event::LeaderLost => self.leaders.follow(at, node, None),
            Event::Serves(shard) => self.shards.serves(at, node, shard),
            Event::Yields(shard) => self.shards.yields(at, node, shard),
            Event::Refuses(refuses) => self.shards.refuses(at, node, refuses),
            Event::Settled { slot, value } => self.settlements.settled(at, node, slot, value),
            Event::Suspected(member) => self.suspected(at, node, member),
            Event::DeclaredDead(member) => self.declared_dead(at, node, member),
            Event::Alive(member) => {
                self.forgive(at, node, member);
                self.restarts.known(at, node, member);
                if self.lives.is_up(member, at) {
                    self.lives.heard(at, node, member);
                    self.turnover.knows(at, node, member, &self.lives);
                }
            }
            Event::Left(member) => {
                self.forgive(at, node, member);
                self.turnover.misses(at, node, member, &self.lives);
                self.restarts.left(at, node, member);
            }
        }
        // A new node writes its own keys before it has contact with others.
        if !matches!(event, Event::Wrote { .. } | Event::Refused { .. }) && self.catch_up.has_caught_up(node)
        {
            self.lives.caught_up(node, at);
        }
        self.observe(at);
    }

    fn write_event(&mut self, at: Time, node: NodeId, event: Event, delivery: Option<Delivery>) {
        let dot = match event {
            Event::Refused { number, refusal } => return self.writes.refused(number, refusal),
            Event::Wrote { number: INITIAL, dot } => {
                self.writes.began_with(dot);
                dot
            }
            Event::Wrote { number, dot } => {
                let asked = self.writes.wrote(at, number, dot);
                if let Some(conflicts) = &mut self.conflicts {
                    conflicts.writes(node);
                    if let Some(Asked { at: intended, shared: Some(key), .. }) = asked {
                        conflicts.wrote(at, dot, key, self.writes.counts(intended));
                    }
                }
                dot
            }
            Event::Applied(dot) | Event::Received(dot) if self.disappeared.is_back(node, dot) => return,
            Event::Applied(dot) | Event::Received(dot) => {
                let count = self.writes.applied(dot, Arrival { node, at, delivery });
                if let Some(conflicts) = &mut self.conflicts {
                    conflicts.applied(node, dot);
                }
                if event == Event::Received(dot) {
                    return self.writes.spread_separately();
                }
                if 2 * count >= self.lives.count_up() {
                    self.catch_up.spread(dot);
                }
                dot
            }
            _ => return,
        };
        self.catch_up.applied(node, dot, dot.counter >= self.writes.last_initial(dot.writer));
    }

    /// A node suspects a member.
    fn suspected(&mut self, at: Time, node: NodeId, member: NodeId) {
        self.shards.suspected(at, member);
        if !self.lives.is_up(member, at) {
            self.failures.suspected(at, member);
        } else if self.lives.has_heard(node, member) {
            self.give_up_death(at, node, member);
            self.suspicions.hold(at, node, member);
        }
    }

    /// A node declares a member dead. This is a detection, late news about an earlier life, or a false death.
    fn declared_dead(&mut self, at: Time, node: NodeId, member: NodeId) {
        if !self.lives.is_up(member, at) {
            self.failures.declared_dead(at, node, member);
            self.turnover.misses(at, node, member, &self.lives);
            self.restarts.declared_dead(at, node, member);
        } else if !self.lives.has_heard(node, member) {
            self.restarts.declared_dead(at, node, member);
        } else {
            self.suspicions.give_up(node, member);
            if self.deaths.hold(at, node, member) {
                self.faults.declared(at, [node, member], self.lives.count_up());
            }
            if at >= self.measured.start {
                self.falsely_dead(at, node, member);
            }
        }
    }

    /// A node trusts a member again, or knows that it has left.
    fn forgive(&mut self, at: Time, node: NodeId, member: NodeId) {
        self.suspicions.give_up(node, member);
        self.give_up_death(at, node, member);
    }

    /// Whether all live nodes follow the same leader.
    pub(crate) fn all_follow(&self) -> bool {
        self.leaders.settled()
    }

    /// Whether all expected events have happened, except for the election of a leader.
    pub(crate) fn settled(&self) -> bool {
        let is_known = self.has_partial_views
            || self.faults.settled()
                && self.failures.settled(&self.lives.throughout())
                && self.turnover.settled(&self.lives);
        is_known
            && self.settlements.all_settled(&self.lives.up_since())
            && self.shards.settled()
            && self.catch_up.settled()
            && self.writes.settled(&self.lives.receivers())
    }

    /// Whether a fault that has ended can still cause new false alarms.
    pub(crate) fn can_alarm(&self, now: Time) -> bool {
        self.faults.can_alarm(now)
    }

    /// Whether a node should be up after all actions so far.
    pub(crate) fn is_up(&self, node: NodeId) -> bool {
        self.lives.is_up_at_end(node)
    }

    fn observe(&mut self, at: Time) {
        let wrong = [self.suspicions.held(), self.deaths.held()];
        self.faults.observe(at, wrong, &self.lives, &self.turnover);
    }
}

/// Whether nodes do not know which members are alive.
pub(crate) fn has_partial_views(scenario: &Scenario, cluster: &dyn Cluster) -> bool {
    let has_no_deaths = || cluster.equipment().unreported.contains(&Unreported::Deaths);
    scenario.node.traits.has_partial_view || has_no_deaths()
}

pub(crate) fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
