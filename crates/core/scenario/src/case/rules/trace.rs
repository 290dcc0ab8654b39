//! Validation of the phases against a trace.

use humantime::format_duration;
use rumormill_protocol::Error;

use crate::{
    Scenario,
    settings::trace::{KEY, Trace},
};

/// For how many gossip rounds the measured phase may outlast a trace, so that its last writes can spread.
const MAX_IDLE_ROUNDS: u32 = 30;

/// Checks that the phases suit the trace.
pub(super) fn check(scenario: &Scenario) -> Result<(), Error> {
    let Some(trace) = &scenario.workload.trace else { return Ok(()) };
    let measure = scenario.phases.measure;
    let first_change = trace.outline.nodes.iter().filter_map(|node| Some(node.membership.first()?.0)).min();

    let (problem, hint) = if let Some(at) = first_change.filter(|at| *at < trace.warm_up) {
        (
            format!("changes the membership at {}, in the warm-up", format_duration(at)),
            "use `--from` instead of `phases.warm_up`",
        )
    } else if let Some(at) = trace.outline.cut_at.filter(|at| *at < trace.warm_up + measure) {
        (format!("is cut at {}, before the measured phase ends", format_duration(at)), "remove `--duration`")
    } else {
        return check_idle_end(scenario, trace);
    };
    Err(Error::conflict(KEY, problem, hint))
}

/// Rejects a measured phase that goes on long after the writes have run out.
fn check_idle_end(scenario: &Scenario, trace: &Trace) -> Result<(), Error> {
    let traced = trace.duration().saturating_sub(trace.warm_up);
    let limit = traced.max(scenario.recovered_at()) + scenario.round_duration() * MAX_IDLE_ROUNDS;
    if trace.outline.writes == 0 || scenario.phases.measure <= limit {
        return Ok(());
    }

    let problem = format!(
        "is {}, but the trace is only {} long, so the last {} would measure an idle cluster",
        format_duration(scenario.phases.measure),
        format_duration(trace.outline.starts_at + trace.duration()),
        format_duration(scenario.phases.measure - traced)
    );
    let hint = format!("remove `--duration`, or lower it to {}", format_duration(traced));
    Err(Error::conflict("phases.measure", problem, hint))
}
