//! The crash round: a final phase without writes that crashes several nodes to measure detection latency.

use std::time::Duration;

use rumormill_protocol::{Error, MessageCategory, NodeId};
use rumormill_recorder::Recorder;
use rumormill_results::{Phase, Problem, Run, Severity::Invalid, code, metric};
use rumormill_scenario::Case;

use super::{COLLECT_INTERVAL, Runner, booted::BootedCluster, ending_of};
use crate::{dispatch::Dispatcher, stop::Abort};

/// How many protocol periods without deltas make a cluster idle.
const IDLE_PERIODS: u32 = 4;

/// How many protocol periods to keep watching for false positives after the last detection, while nodes
/// replace their dead neighbors.
const AFTERMATH_PERIODS: u32 = 2;

/// The interval at which remote clusters report traffic.
const MIN_WINDOW: Duration = Duration::from_secs(1);

impl BootedCluster<'_> {
    /// Runs the crash round for the scenario just [measured](Self::measure) and adds its detection metrics to
    /// the result. It is skipped if the nodes don't report failures, or never booted. No measurement may follow it.
    pub(crate) fn measure_crashes(&mut self, case: &Case, run: &mut Run) -> Result<(), Error> {
        if !case.phases.crash_round || self.is_interrupted || self.has_failed_boot || !run.reports_failures()
        {
            return Ok(());
        }

        let quiet = case.crash_round();
        let warm_up_at = self.warm_up_at;
        self.state.at = warm_up_at;
        let recorder = Recorder::new(&quiet, &self.state);

        let nodes = (0..case.total_nodes() as u32).map(NodeId);
        let live_nodes: Vec<_> = nodes.filter(|&node| recorder.is_up(node)).collect();
        let has_recovered = self.has_recovered && run.metrics.count(metric::UNDETECTED) == 0;
        if !has_recovered || live_nodes.len() < 2 {
            let text = "The crash round was skipped because the cluster had not recovered from its faults. \
                        Let every fault end, increase phases.cool_down, or set phases.crash_round to false.";
            run.verdict.add(Problem::new(Invalid, code::NO_CRASH_ROUND, text));
            return Ok(());
        }
        let victims = case.crash_round_victims(&live_nodes);
        let mut runner = self.runner(&quiet, recorder);

        runner.ticker.begin(Phase::Crashes, runner.cluster.now(), None);
        let snapshot = runner.take_snapshot()?;
        runner.recorder.begin_measured_phase(snapshot);
        // Agents only measure usage on a prearranged schedule, so reuse the last figures. An overload still
        // shows up as lag.
        if let Some(remote) = runner.cluster.remote() {
            remote.begin_lag();
            runner.machine_usage = run.details.usage;
        } else {
            runner.begin_usage();
        }

        let ending = ending_of(runner.run_round(&victims))?;

        let mut outcome = runner.end(ending)?;
        // The failure detector's age is measured from the warm-up.
        outcome.timeline.insert(0, (Phase::WarmUp, warm_up_at));
        runner.recorder.finish_crashes(&outcome, run);
        run.recording.set_series(runner.ticker.series());
        Ok(())
    }
}

impl Runner<'_, '_> {
    fn run_round(&mut self, victims: &[NodeId]) -> Result<(), Abort> {
        let deadline = self.cluster.now() + self.case.phases.cool_down;
        while self.still_sends_deltas()? && self.cluster.now() < deadline {}

        self.catch_up()?;
        self.crash(victims)?;
        self.inspect_members()
    }

    /// Crashes `victims` and waits for all other nodes to detect it.
    fn crash(&mut self, victims: &[NodeId]) -> Result<(), Abort> {
        let at = self.cluster.earliest_action();
        for &node in victims {
            let (actions, transition) = Dispatcher::crash(node);
            self.sent_transitions.push_back((at, transition));
            self.act_on_all(at, actions)?;
        }

        let deadline = self.cluster.now() + self.case.phases.cool_down;
        while self.cluster.now() < deadline
            && !(self.sent_transitions.is_empty() && self.recorder.all_crashes_detected())
        {
            self.advance(self.cluster.now() + COLLECT_INTERVAL)?;
        }
        self.advance_periods(AFTERMATH_PERIODS)
    }

    fn advance_periods(&mut self, periods: u32) -> Result<(), Abort> {
        self.advance(self.cluster.now() + MIN_WINDOW.max(self.case.subject().period * periods))
    }

    /// Runs the cluster for [`IDLE_PERIODS`], and returns whether any node sent a delta.
    fn still_sends_deltas(&mut self) -> Result<bool, Abort> {
        let began = self.cluster.sample_time();
        let before = self.cluster.sample_progress()?.sent;
        self.advance_periods(IDLE_PERIODS)?;
        // A large remote cluster reports less often.
        while self.cluster.sample_time() == began {
            self.advance(self.cluster.now() + COLLECT_INTERVAL)?;
        }

        let sent = self.cluster.sample_progress()?.sent.since(&before);
        Ok(sent.scaled_to_transmitted().compressed[MessageCategory::Delta.index()] > 0)
    }
}
