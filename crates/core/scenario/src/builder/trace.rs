//! Derives a scenario's size, phases and workload from its trace.

use std::time::Duration;

use humantime::format_duration;
use rumormill_protocol::{Error, parse_duration};

use crate::{
    Scenario, ScenarioBuilder, Trace, TraceWindow,
    builder::values::other_file_error,
    settings::{
        phases,
        syntax::values,
        trace::{FROM_KEY, KEY, SUPPLIED_KEYS},
    },
};

/// The default warm-up before `workload.trace_from`. Even in large clusters, writes spread in less.
const WARM_UP: Duration = Duration::from_secs(30);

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
            if self.values_of(phases::MEASURE_KEY).len() > 1 {
                let hint = "run a separate command for each duration";
                return Err(Error::conflict(
                    phases::MEASURE_KEY,
                    "can't be swept with a trace that has writes",
                    hint,
                ));
            }
            adopt_workload(scenario, &mut trace, self.get("phases.warm_up").is_some())?;
        }
        scenario.workload.trace = Some(trace);
        Ok(())
    }
}

fn adopt_workload(scenario: &mut Scenario, trace: &mut Trace, has_warm_up: bool) -> Result<(), Error> {
    let from = scenario.workload.trace_from.unwrap_or_default();
    let available = from.saturating_sub(trace.outline.starts_at);
    if !has_warm_up {
        scenario.phases.warm_up = available;
    }

    trace.warm_up = scenario.phases.warm_up;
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
    if scenario.phases.measure.is_zero() && trace.outline.writes > 0 {
        // Idle time flatters deltas, so only a fault that outlasts the writes is a reason to go on.
        let traced = trace.duration().saturating_sub(trace.warm_up);
        scenario.phases.measure =
            if scenario.faults_end_at() >= Some(traced) { scenario.recovered_at() } else { traced };
    }

    // Resource estimates and the assumed history use these averages.
    let outline = &trace.outline;
    let seconds = trace.duration().max(trace.warm_up + scenario.phases.measure).as_secs_f64();
    scenario.workload.writes_per_second = outline.writes as f64 / seconds.max(1.0);
    scenario.workload.write_bytes = (outline.written_bytes / outline.writes.max(1)) as usize;
    scenario.cluster.value_bytes = outline.stored.bytes / outline.stored.keys;
    scenario.cluster.keys_per_node = outline.stored.keys.div_ceil(outline.nodes.len());
    Ok(())
}
