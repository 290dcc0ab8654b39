//! Derives a scenario's size, phases and workload from its trace.

use std::time::Duration;

use humantime::format_duration;
use rumormill_protocol::{Error, parse_duration};

use super::{FROM_KEY, KEY, Trace, TraceWindow};
use crate::{
    Scenario, ScenarioBuilder, window,
    workload::{
        rate, sizes,
        values::{self, other_file_error},
        writers,
    },
};

/// The keys that a trace with writes replaces.
pub(crate) const SUPPLIED_KEYS: [&str; 15] = [
    rate::KEY,
    writers::KEY,
    sizes::KEYS_PER_NODE,
    sizes::STATE_BYTES,
    sizes::VALUE_BYTES,
    sizes::WRITE_BYTES,
    "cluster.constant_bytes",
    "cluster.owners",
    "workload.burst_interval",
    "workload.round_robin",
    "workload.hot_keys",
    "workload.hot_fraction",
    "workload.delete_fraction",
    "stage",
    "write",
];

/// The default warm-up before `workload.trace_from`. Even in large clusters, writes spread in less.
const WARM_UP: Duration = Duration::from_secs(30);

/// For how many gossip rounds the measured phase may outlast a trace, so that its last writes can spread.
const MAX_IDLE_ROUNDS: u32 = 30;

impl ScenarioBuilder {
    /// The part of a trace that covers every point of the matrix.
    pub fn trace_window(&self) -> TraceWindow {
        // There is no limit if any point has an automatic duration.
        let longest = |key| {
            let durations: Option<Vec<_>> =
                self.values_of(key).iter().map(|text| parse_duration(text).ok()).collect();
            durations?.into_iter().max()
        };
        let from = longest(FROM_KEY).unwrap_or_default();
        let warm_up = longest("phases.warm_up").unwrap_or(WARM_UP.min(from));
        TraceWindow { from, warm_up, measure: longest("phases.measure") }
    }

    /// Replays `trace`. If it has writes, it replaces the workload of the earlier layers.
    ///
    /// # Errors
    /// If an earlier layer requires a file with a different hash.
    pub fn set_trace(&mut self, trace: Trace) -> Result<(), Error> {
        if let Some(named) = self.values_of(KEY).iter().find(|named| **named != trace.sha256) {
            return Err(other_file_error(KEY, named, &trace.sha256));
        }
        if trace.is_workload() {
            SUPPLIED_KEYS.into_iter().for_each(|key| self.remove(key));
        }

        self.set_value(KEY, trace.sha256.as_str().into())?;
        self.trace = Some(trace);
        Ok(())
    }

    /// The trace that was [set](Self::set_trace).
    pub const fn trace(&self) -> Option<&Trace> {
        self.trace.as_ref()
    }

    /// Attaches the trace, and applies the defaults that it implies.
    pub(crate) fn resolve_trace(&self, scenario: &mut Scenario) -> Result<(), Error> {
        let Some(named) = &scenario.workload.trace else {
            let error = || Error::conflict(FROM_KEY, "is set without a trace", "add `--trace`");
            return scenario.workload.trace_from.map_or(Ok(()), |_| Err(error()));
        };
        let Some(mut trace) = self.trace.clone().filter(|trace| trace.sha256 == named.sha256) else {
            return Err(values::missing_file_error(KEY, &named.sha256, "--trace"));
        };

        let nodes = trace.outline.initial_nodes.len();
        scenario.cluster.nodes = self.nodes().unwrap_or(nodes);
        if scenario.cluster.nodes < nodes.max(2) {
            let problem = format!("must be at least {}, and the trace starts with {nodes}", nodes.max(2));
            return Err(Error::conflict("cluster.nodes", problem, "raise it with `--nodes`"));
        }

        if trace.is_workload() {
            let file = scenario.workload.values.file().map(|_| values::KEY);
            if let Some(key) = SUPPLIED_KEYS.into_iter().find(|key| self.get(key).is_some()).or(file) {
                let problem = "is set, but the trace supplies the state and all writes".to_owned();
                return Err(Error::conflict(key, problem, "remove it, or the option that sets it"));
            }
            // The trace is cut once, so the rows of a longer point would add nodes to the shorter ones.
            if self.values_of(window::KEY).len() > 1 {
                let hint = "run a separate command for each duration";
                return Err(Error::conflict(
                    window::KEY,
                    "can't be swept with a trace that has writes",
                    hint,
                ));
            }
            scenario.adopt_workload(&mut trace, self.get("phases.warm_up").is_some())?;
        }
        scenario.workload.trace = Some(trace);
        Ok(())
    }
}

impl Scenario {
    fn adopt_workload(&mut self, trace: &mut Trace, has_warm_up: bool) -> Result<(), Error> {
        let from = self.workload.trace_from.unwrap_or_default();
        let available = from.saturating_sub(trace.outline.starts_at);
        if !has_warm_up {
            self.phases.warm_up = available;
        }

        trace.warm_up = self.phases.warm_up;
        if !from.is_zero() && trace.warm_up != available {
            let problem = format!(
                "is {}, but the replay begins {} before `--from`",
                format_duration(trace.warm_up),
                format_duration(available)
            );
            return Err(Error::conflict("phases.warm_up", problem, "set it to that value, or remove it"));
        }
        if trace.outline.cut_at.or(trace.outline.last_event_at).is_some_and(|at| at < trace.warm_up) {
            let problem = format!("is {}, which covers the whole trace", format_duration(trace.warm_up));
            return Err(Error::conflict("phases.warm_up", problem, "shorten it"));
        }
        if self.phases.measure.is_zero() && trace.outline.writes > 0 {
            // Idle time flatters deltas, so only a fault that outlasts the writes is a reason to go on.
            let traced = trace.duration().saturating_sub(trace.warm_up);
            self.phases.measure =
                if self.faults_end_at() >= Some(traced) { self.recovered_at() } else { traced };
        }

        // Resource estimates and the assumed history use these averages.
        let outline = &trace.outline;
        let seconds = trace.duration().max(trace.warm_up + self.phases.measure).as_secs_f64();
        self.workload.writes_per_second = outline.writes as f64 / seconds.max(1.0);
        self.workload.write_bytes = (outline.written_bytes / outline.writes.max(1)) as usize;
        self.cluster.value_bytes = outline.stored.bytes / outline.stored.keys;
        self.cluster.keys_per_node = outline.stored.keys.div_ceil(outline.nodes.len());
        Ok(())
    }

    /// Checks that the phases suit the trace.
    pub(crate) fn check_trace_duration(&self) -> Result<(), Error> {
        let Some(trace) = &self.workload.trace else { return Ok(()) };
        let measure = self.phases.measure;
        let first_change =
            trace.outline.nodes.iter().filter_map(|node| Some(node.membership.first()?.0)).min();

        let (problem, hint) = if let Some(at) = first_change.filter(|at| *at < trace.warm_up) {
            (
                format!("changes the membership at {}, in the warm-up", format_duration(at)),
                "use `--from` instead of `phases.warm_up`",
            )
        } else if let Some(at) = trace.outline.cut_at.filter(|at| *at < trace.warm_up + measure) {
            (
                format!("is cut at {}, before the measured phase ends", format_duration(at)),
                "remove `--duration`",
            )
        } else {
            return self.check_idle_end(trace);
        };
        Err(Error::conflict(KEY, problem, hint))
    }

    /// Rejects a measured phase that goes on long after the writes have run out.
    fn check_idle_end(&self, trace: &Trace) -> Result<(), Error> {
        let traced = trace.duration().saturating_sub(trace.warm_up);
        let limit = traced.max(self.recovered_at()) + self.round_duration() * MAX_IDLE_ROUNDS;
        if trace.outline.writes == 0 || self.phases.measure <= limit {
            return Ok(());
        }

        let problem = format!(
            "is {}, but the trace is only {} long, so the last {} would measure an idle cluster",
            format_duration(self.phases.measure),
            format_duration(trace.outline.starts_at + trace.duration()),
            format_duration(self.phases.measure - traced)
        );
        let hint = format!("remove `--duration`, or lower it to {}", format_duration(traced));
        Err(Error::conflict("phases.measure", problem, hint))
    }
}
