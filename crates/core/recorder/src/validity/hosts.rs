//! Validity checks for fleets (clusters that span several processes or hosts): slow hosts, late actions and
//! real packet loss.

use rumormill_results::{
    AgentResult, FleetResult, LostPackets, Metric, Problem,
    Severity::{Delayed, Invalid, Warning},
    code, problem_if,
    units::{count, duration_us, percent},
};
use statrs::distribution::{Binomial, DiscreteCDF};

use super::{Facts, LAG_SATURATED_US, LAG_WARNING_US};

/// Significance level of the packet loss test, across all hosts.
const SIGNIFICANCE: f64 = 0.001;

/// A host is singled out if its loss exceeds that of the others by this factor.
const OUTLIER_FACTOR: f64 = 1.5;

pub(super) fn lost_host(agent: &AgentResult) -> Option<Problem> {
    let problem = problem_if!(
        agent.lost,
        Invalid,
        "lost-host",
        "The agent on {} was lost {} into the run: {}. The metrics cover only the time before that. Check \
         the host and rerun.",
        agent.name,
        duration_us(agent.lost_at_us.unwrap_or(0)),
        agent.lost_reason.as_deref().unwrap_or_default()
    );
    Some(Problem { ends_run: true, ..problem? })
}

/// Warns if the clock uncertainty exceeds a latency that users compare. Only those latencies are marked, so
/// the run stays valid.
pub(super) fn clock_uncertainty(facts: &Facts<'_>) -> Option<Problem> {
    let uncertainty = duration_us(facts.fleet()?.time_uncertainty_us);
    problem_if!(
        Metric::all().any(|metric| metric.is_compared() && facts.run.is_within_clock_error(metric)),
        Warning,
        code::CLOCK_UNCERTAINTY,
        "Host clocks may differ by up to {uncertainty}, so shorter latencies are marked with !. List a \
         centrally located host first in --hosts, and check for clock drift."
    )
}

/// Checks for late writes and faults. Latency is measured from the scheduled time, so these have the same
/// effect and thresholds as scheduler lag.
pub(super) fn late_actions(facts: &Facts<'_>) -> Option<Problem> {
    let fleet = facts.fleet()?;
    let agent = fleet.agents.iter().max_by_key(|agent| late_us(agent))?;
    let late_us = late_us(agent);
    let severity = if late_us > LAG_SATURATED_US { Delayed } else { Warning };

    // Skip delays caused by a stall or lag that has already been reported.
    let is_reported =
        facts.stall().is_some() || facts.hosts().is_some() && agent.scheduler_lag_us.p99 > LAG_SATURATED_US;
    problem_if!(
        late_us > LAG_WARNING_US && !is_reported,
        severity,
        "late-actions",
        "Writes or faults reached the nodes on {} {} late, which is included in the latencies. {}",
        agent.name,
        duration_us(late_us),
        if fleet.has_slow_coordinator() {
            "The coordinator can't record as fast as the nodes run, so move it to a faster machine."
        } else {
            "Check its connection to the coordinator."
        }
    )
}

/// The larger of an agent's p99 write delay and its maximum fault delay.
fn late_us(agent: &AgentResult) -> u64 {
    agent.action_delay_us.p99.max(agent.faults_late_us_max)
}

/// Tests the loss of the whole network and of each host against the allowed fraction. Names a host only if it
/// loses more than the others.
pub(super) fn network_loss(facts: &Facts<'_>) -> Option<Problem> {
    let fleet = facts.fleet()?;
    let allowed_fraction = facts.end.case.network.real_loss_max;
    let total = FleetResult::total_loss(&fleet.agents).filter(|total| total.lost > 0)?;
    let mut paths = Vec::new();
    for agent in &fleet.agents {
        if let Some(loss) = agent.loss {
            paths.push((agent, "from", loss.outgoing));
            paths.push((agent, "to", loss.incoming));
        }
    }

    // Bonferroni correction: one test per path, plus one for the total.
    let level = SIGNIFICANCE / (paths.len() + 1) as f64;
    let exceeds = |packets: LostPackets, fraction: f64| {
        packets.lost > 0
            && Binomial::new(fraction, packets.sent).is_ok_and(|losses| losses.sf(packets.lost - 1) < level)
    };
    let is_too_lossy = exceeds(total, allowed_fraction)
        || paths.iter().any(|(.., packets)| exceeds(*packets, allowed_fraction));
    if !is_too_lossy {
        return None;
    }

    paths.retain(|(.., packets)| {
        let loss_elsewhere = total.lost.saturating_sub(packets.lost) as f64
            / total.sent.saturating_sub(packets.sent).max(1) as f64;
        exceeds(*packets, allowed_fraction.max(OUTLIER_FACTOR * loss_elsewhere))
    });
    // With two hosts, one's outgoing loss ties with the other's incoming loss. Blame the receiver, which
    // sorts last.
    let worst = paths.iter().max_by(|(_, left_direction, left), (_, right_direction, right)| {
        left.fraction.total_cmp(&right.fraction).then(left_direction.cmp(right_direction))
    });
    let (path, LostPackets { sent, lost, fraction }) = match worst {
        Some((agent, direction, packets)) => (format!("{direction} {}", agent.name), *packets),
        None => ("between the hosts".to_owned(), total),
    };

    let [sent, lost] = [sent, lost].map(count);
    let text = format!(
        "The network lost {} of the UDP packets {path} ({lost} of {sent}). Check the firewalls and the links, or \
         raise network.real_loss_max to accept this loss.",
        percent(fraction)
    );
    Some(Problem::new(Invalid, code::NETWORK_LOSS, text))
}
