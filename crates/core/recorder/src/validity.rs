//! Decides whether a run's metrics can be trusted.
//!
//! A rule is a function that reads the [`Facts`] and may return a [`Problem`], with its severity, code and text.
//! It warns only if something went wrong or a figure may be off by more than about 10%, and names one remedy.

mod agreement;
mod completeness;
mod drift;
mod hosts;
mod machine;
mod setup;
pub(crate) mod stall;
mod transport;
mod unfinished;

use rumormill_results::{FleetResult, Phase, Problem, Run, Verdict, metric};
use rumormill_scenario::{Mode, PlannedFault};

use self::stall::{LongestStall, StallEffect};
use crate::{
    Ending, RunOutcome,
    collector::{End, all::Collectors},
};

pub use completeness::unsupported;
pub use machine::{
    BUSY_SATURATED_FRACTION, BUSY_WARNING_FRACTION, DROPS_SATURATED_FRACTION, LAG_SATURATED_US,
    LAG_WARNING_US, MEMORY_STALL_SATURATED_FRACTION, MEMORY_STALL_WARNING_FRACTION,
};

/// A figure that may be off by more than this fraction deserves a warning.
const MAX_ERROR: f64 = 0.1;

type Rule = fn(&Facts<'_>) -> Option<Problem>;

/// The rules for a run, in the order of their warnings. They follow those on missing data and the machine.
const RULES: &[Rule] = &[
    completeness::rejected_writes,
    completeness::diverged,
    transport::full_link,
    transport::full_cpu,
    machine::refused_packets,
    transport::oversized_datagrams,
    transport::oversized_state,
    transport::backlog,
    agreement::no_leader,
    agreement::two_leaders,
    agreement::conflicting_decisions,
    unfinished::split_cluster,
    unfinished::events,
    setup::short_probe_timeout,
    setup::cold_detector,
    transport::byte_count_mismatch,
    transport::sync_behind,
    |facts| facts.collectors.throughput.edge_effect(facts.end, facts.run),
    |facts| facts.collectors.consistency.dead_data(),
    drift::resent_state,
    drift::filling_history,
    transport::first_handshakes,
];

const MISSING_DATA: &[Rule] = &[
    completeness::interrupted,
    completeness::incomplete_boot,
    completeness::collapsed,
    |facts| facts.outcome.boot.preload_problem.clone(),
    completeness::lost_nodes,
    completeness::nothing_measured,
];

const PLATFORM: &[Rule] =
    &[hosts::late_actions, hosts::network_loss, hosts::clock_uncertainty, transport::cpu_not_modeled];

/// Decides whether a run's metrics can be trusted.
pub(crate) fn validate(facts: &Facts<'_>) -> Verdict {
    facts.verdict(MISSING_DATA, RULES)
}

/// Decides whether the crash round can be trusted. Its traffic and data are not part of the result.
pub(crate) fn validate_crash_round(facts: &Facts<'_>) -> Verdict {
    facts.verdict(
        &[completeness::interrupted, completeness::lost_nodes],
        &[transport::full_cpu, unfinished::failures, setup::cold_detector],
    )
}

/// What is known about a finished run.
pub(crate) struct Facts<'a> {
    /// The metrics and details.
    pub(crate) run: &'a Run,
    /// The case, the ground truth and the traffic of the measured phase.
    pub(crate) end: &'a End<'a>,
    pub(crate) outcome: &'a RunOutcome,
    pub(crate) collectors: &'a Collectors,
    /// Writes scheduled in the measured phase.
    pub(crate) scheduled_writes: u64,
    pub(crate) stall_effects: Vec<StallEffect>,
}

impl Facts<'_> {
    /// Applies rules before and after those about the machines.
    fn verdict(&self, before: &[Rule], after: &[Rule]) -> Verdict {
        // Any other problem may be a consequence of ending early.
        if self.run.has_lost_host() {
            return self
                .fleet()
                .iter()
                .flat_map(|fleet| &fleet.agents)
                .filter_map(hosts::lost_host)
                .collect();
        }

        if self.outcome.ending == Ending::OutOfMemory {
            return Verdict::from_iter([Problem::out_of_memory()]);
        }

        let mut verdict: Verdict = before.iter().filter_map(|rule| rule(self)).collect();
        verdict.extend(machine::problems(self));
        verdict.extend(PLATFORM.iter().chain(after).filter_map(|rule| rule(self)));
        verdict
    }

    /// The faults that began, which are a prefix of the plan.
    fn faults(&self) -> impl Iterator<Item = &PlannedFault> {
        self.end.case.plan().faults.iter().take(self.run.details.faults.len())
    }

    /// Whether the nodes should have elected a leader, but had none in the measured phase.
    fn is_leaderless(&self) -> bool {
        self.run.metrics.has(metric::ELECTIONS)
            && !self.collectors.election.any_led(self.end.traffic.after.at)
    }

    /// The longest stall since the beginning of the warm-up.
    fn stall(&self) -> Option<LongestStall> {
        let RunOutcome { snapshot, timeline, .. } = self.outcome;
        stall::longest_stall(&snapshot.snapshot.stalls, timeline, |phase| phase >= Phase::WarmUp)
            .filter(|_| self.end.case.mode().is_real_time())
    }

    const fn fleet(&self) -> Option<&FleetResult> {
        self.run.details.fleet.as_ref()
    }

    /// The agents, if they have their own hosts.
    fn hosts(&self) -> Option<&FleetResult> {
        self.fleet().filter(|_| self.end.case.mode() == Mode::Hosts)
    }
}

#[cfg(test)]
mod tests;
