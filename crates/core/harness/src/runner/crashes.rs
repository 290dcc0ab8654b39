//! The second phase of a run: nodes crash in rounds, without writes. They restart between the rounds.

use std::time::Duration;

use rumormill_metrics::{CrashCost, Record, Recorder, TrafficWindow, VariantResult};
use rumormill_protocol::{NodeId, Unreported};
use rumormill_scenario::Scenario;

use super::{BootedCluster, COLLECT_INTERVAL, Run, was_interrupted};
use crate::{
    Action, ClusterError, Phase,
    dispatch::{Dispatcher, Transition},
    stop::Abort,
};

/// The length of a window of idle traffic, in protocol periods.
const IDLE_PERIODS: u32 = 4;

/// The protocol periods after the last detection that still belong to a crash.
/// Nodes pass on the news, and replace their dead partners.
const AFTERMATH_PERIODS: u32 = 2;

/// A remote cluster reports its traffic once in this time.
const WINDOW_MIN: Duration = Duration::from_secs(1);

impl BootedCluster<'_> {
    /// Runs the crash rounds of the scenario that was just [measured](Self::measure), and adds their detection
    /// to its result. Nodes that report no deaths have no rounds. No measurement can follow.
    pub(crate) fn measure_crashes(
        &mut self,
        scenario: &Scenario,
        variant: &mut VariantResult,
        record: &mut Record,
    ) -> Result<(), ClusterError> {
        let rounds = scenario.crash_rounds();
        if rounds.is_empty() || self.is_interrupted || variant.lacks(Unreported::Deaths) {
            return Ok(());
        }
        let quiet = without_workload(scenario);
        let warm_up_at = self.warm_up_at;
        self.state.at = warm_up_at;
        let recorder = Recorder::new(&quiet, &self.state);
        let mut run = self.run(&quiet, recorder);
        run.ticker.begin(Phase::Crashes, run.cluster.now(), None);
        let snapshot = run.take_snapshot()?;
        run.recorder.begin_measured(snapshot);
        // Agents measure their usage only by a timetable. Their lag still shows an overload.
        if run.cluster.remote().is_some() {
            run.machine_usage = variant.load;
        } else {
            run.begin_usage();
        }
        let mut cost = CrashCost::default();
        let is_interrupted = was_interrupted(run.run_rounds(&rounds, &mut cost))?;
        let mut ending = run.end(is_interrupted)?;
        // The age of the failure detector counts from the warm-up.
        ending.timeline.insert(0, (Phase::WarmUp, warm_up_at));
        run.recorder.finish_crashes(&ending, &cost, variant, record);
        Ok(())
    }
}

/// The scenario without writes and proposals. Its measured phase lasts until the end of the rounds.
fn without_workload(scenario: &Scenario) -> Scenario {
    let mut quiet = Scenario { writes: Vec::new(), stages: Vec::new(), ..scenario.clone() };
    quiet.workload.writes_per_second = 0.0;
    quiet.workload.proposals_per_second = 0.0;
    quiet.phases.measure += scenario.phases.cool_down + scenario.crash_rounds_duration_max();
    quiet
}

impl Run<'_, '_> {
    /// Runs the rounds. They end early if a node misses a crash.
    fn run_rounds(&mut self, rounds: &[Vec<NodeId>], cost: &mut CrashCost) -> Result<(), Abort> {
        let idle = self.idle_until(|_, window| Ok(!window.has_values()))?;
        for (index, victims) in rounds.iter().enumerate() {
            self.catch_up()?;
            let window =
                self.traffic_during(self.cluster.nodes() - victims.len(), |run| run.crash(victims))?;
            cost.add_round(victims.len(), &window, &idle);
            if index + 1 == rounds.len() || !self.recorder.are_crashes_known() {
                break;
            }
            self.restart(victims, &idle)?;
        }
        self.inspect_members()
    }

    /// Crashes nodes, and waits until all others know it.
    fn crash(&mut self, victims: &[NodeId]) -> Result<(), Abort> {
        self.apply_transitions(victims.iter().map(|&node| Dispatcher::crash(node)).collect())?;
        let deadline = self.cluster.now() + self.scenario.phases.cool_down;
        while self.cluster.now() < deadline
            && !(self.sent_transitions.is_empty() && self.recorder.are_crashes_known())
        {
            self.advance(self.cluster.now() + COLLECT_INTERVAL)?;
        }
        self.advance_periods(AFTERMATH_PERIODS)
    }

    /// Restarts nodes, and waits until their traffic has ended and all nodes know each other again.
    fn restart(&mut self, victims: &[NodeId], idle: &TrafficWindow) -> Result<(), Abort> {
        self.catch_up()?;
        self.apply_transitions(victims.iter().map(|&node| self.dispatcher.restart(node)).collect())?;
        self.advance_periods(AFTERMATH_PERIODS)?;
        self.idle_until(|run, window| Ok(window.is_like(idle) && run.check_agreement()?)).map(drop)
    }

    /// Runs the whole cluster until a window of its traffic `is_last`, for at most `phases.cool_down`. Returns the last window.
    fn idle_until(
        &mut self,
        is_last: impl Fn(&mut Self, &TrafficWindow) -> Result<bool, ClusterError>,
    ) -> Result<TrafficWindow, Abort> {
        let deadline = self.cluster.now() + self.scenario.phases.cool_down;
        loop {
            let window =
                self.traffic_during(self.cluster.nodes(), |run| run.advance_periods(IDLE_PERIODS))?;
            if is_last(self, &window)? || self.cluster.now() >= deadline {
                return Ok(window);
            }
        }
    }

    fn advance_periods(&mut self, periods: u32) -> Result<(), Abort> {
        self.advance(self.cluster.now() + WINDOW_MIN.max(self.scenario.node.traits.period * periods))
    }

    /// The traffic of this many live nodes while `work` runs.
    fn traffic_during(
        &mut self,
        nodes: usize,
        work: impl FnOnce(&mut Self) -> Result<(), Abort>,
    ) -> Result<TrafficWindow, Abort> {
        let began = self.cluster.look_time();
        let before = self.cluster.look()?.sent;
        work(self)?;
        // A large remote cluster reports less often.
        while self.cluster.look_time() == began {
            self.advance(self.cluster.now() + COLLECT_INTERVAL)?;
        }
        let seconds = (self.cluster.look_time() - began).as_secs_f64();
        Ok(TrafficWindow::new(
            &self.cluster.look()?.sent.since(&before),
            self.scenario.network.ip,
            nodes,
            seconds,
        ))
    }

    /// Carries out steps at the earliest time. The recorder gets each one between the earlier and the later events.
    fn apply_transitions(&mut self, steps: Vec<(Vec<(NodeId, Action)>, Transition)>) -> Result<(), Abort> {
        let at = self.cluster.earliest_action();
        for (actions, transition) in steps {
            self.sent_transitions.push_back((at, transition));
            self.act_on_all(at, actions)?;
        }
        Ok(())
    }
}
