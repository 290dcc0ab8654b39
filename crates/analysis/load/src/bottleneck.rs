//! Names the resource that ran out in a broken step.

use rumormill_metrics::{
    AgentResult, BUSY_WARNING_SHARE, Busiest, LAG_SATURATED_US, LAG_WARNING_US, VariantResult, VerdictStatus,
};
use rumormill_protocol::units;
use rumormill_scenario::BackendKind;

use crate::{judge::ARRIVED_MIN, result::Bottleneck};

/// A link or a CPU is the bottleneck from this use on. Writes come at random times, so queues grow before the mean use is 100 %.
const FULL_SHARE: f64 = 0.7;

/// From this use on, the answer says "full" instead of the number.
const CALLED_FULL_SHARE: f64 = 0.95;

/// The real network of a host is the bottleneck if it loses more than this share of the packets.
const LOSSY_SHARE: f64 = 0.02;

/// The answer compares the busiest node with the mean if it differs by this factor.
const UNEVEN: f64 = 1.5;

/// The bottleneck of a step, with the evidence.
#[derive(Clone, Debug)]
pub(crate) struct Diagnosis {
    pub(crate) bottleneck: Bottleneck,
    /// The end of a sentence that begins with "At 200, ".
    pub(crate) reason: String,
}

/// Finds the bottleneck. A full link or CPU of a node comes first, because its queue also makes the machine work harder.
pub(crate) fn diagnose(result: &VariantResult) -> Diagnosis {
    node_resource(result)
        .or_else(|| real_network(result))
        .or_else(|| machine(result))
        .or_else(|| generator(result))
        .unwrap_or_else(|| protocol(result))
}

fn node_resource(result: &VariantResult) -> Option<Diagnosis> {
    let utilization = &result.utilization;
    let resources = [
        Resource { bottleneck: Bottleneck::Link, name: "uplink", verb: "sends", busiest: utilization.uplink },
        Resource {
            bottleneck: Bottleneck::Link,
            name: "downlink",
            verb: "receives",
            busiest: utilization.downlink,
        },
        Resource { bottleneck: Bottleneck::Cpu, name: "CPU", verb: "handles", busiest: utilization.cpu },
    ];
    let fullest = resources.into_iter().max_by(|left, right| left.share().total_cmp(&right.share()))?;
    let Busiest { node, share, times_mean } =
        fullest.busiest.filter(|busiest| busiest.share >= FULL_SHARE)?;
    let state =
        if share >= CALLED_FULL_SHARE { "full".to_owned() } else { format!("{:.0} % full", share * 100.0) };
    let comparison = if times_mean >= UNEVEN {
        format!(": it {} {times_mean:.1} times the mean", fullest.verb)
    } else {
        ", and the other nodes have a similar load".to_owned()
    };
    let reason = format!("the {} of n{node} is {state}{comparison}", fullest.name);
    Some(Diagnosis { bottleneck: fullest.bottleneck, reason })
}

/// A resource that each node has.
struct Resource {
    bottleneck: Bottleneck,
    name: &'static str,
    verb: &'static str,
    /// `None` if the scenario does not limit it.
    busiest: Option<Busiest>,
}

impl Resource {
    fn share(&self) -> f64 {
        self.busiest.map_or(0.0, |busiest| busiest.share)
    }
}

fn machine(result: &VariantResult) -> Option<Diagnosis> {
    if result.backend?.has_virtual_time() {
        return None;
    }
    let host = hosts(result).iter().max_by(|left, right| strain(left).total_cmp(&strain(right)));
    let (name, load, lag_us) = match host {
        Some(agent) => (format!("the host {}", agent.name), &agent.load, agent.scheduler_lag_us.p99),
        None => ("this machine".to_owned(), &result.load, result.scheduler_lag_us.p99),
    };
    let busy = load.machine_busy_share.unwrap_or(0.0);
    let is_strained = busy > BUSY_WARNING_SHARE || lag_us > LAG_WARNING_US;
    // Late writes also make a fleet saturated. On idle hosts, the coordinator or its connection is the reason.
    let is_fed_late = hosts(result).iter().any(|agent| agent.actions_late_us.p99 > LAG_SATURATED_US);
    let is_saturated = result.verdict.status == VerdictStatus::Saturated
        && result.verdict.machine_delay_us.is_none()
        && !is_fed_late;
    let reason = format!(
        "{name} is the limit: its cores are busy {:.0} % of the time, and nodes wake up {} late (p99)",
        busy * 100.0,
        units::duration_us(lag_us)
    );
    (is_saturated || is_strained).then_some(Diagnosis { bottleneck: Bottleneck::Machine, reason })
}

/// The agents, if they have their own hosts.
fn hosts(result: &VariantResult) -> &[AgentResult] {
    let fleet = result.fleet.as_ref().filter(|_| result.backend.is_some_and(BackendKind::has_hosts));
    fleet.map_or(&[], |fleet| &fleet.agents)
}

/// The CPU use and the lag of a host, each relative to its limit for a warning.
fn strain(agent: &AgentResult) -> f64 {
    let busy = agent.load.machine_busy_share.unwrap_or(0.0) / BUSY_WARNING_SHARE;
    busy + agent.scheduler_lag_us.p99 as f64 / LAG_WARNING_US as f64
}

fn real_network(result: &VariantResult) -> Option<Diagnosis> {
    let losses = hosts(result).iter().filter_map(|agent| {
        let loss = agent.loss?;
        Some((agent, loss.incoming.share.max(loss.outgoing.share)))
    });
    let (agent, share) = losses.max_by(|(_, left), (_, right)| left.total_cmp(right))?;
    let reason = format!(
        "the network of {} is the limit: it loses {} of the packets",
        agent.name,
        units::percent(share)
    );
    (share > LOSSY_SHARE).then_some(Diagnosis { bottleneck: Bottleneck::Link, reason })
}

fn generator(result: &VariantResult) -> Option<Diagnosis> {
    let throughput = result.throughput.unwrap_or_default();
    let late = throughput.late_writes + throughput.dropped_writes;
    let reason =
        format!("the generator is the limit: it could not offer {} writes on time", units::count(late));
    (throughput.dropped_writes > 0 || throughput.has_many_late_writes(result.measured_seconds))
        .then_some(Diagnosis { bottleneck: Bottleneck::Generator, reason })
}

fn protocol(result: &VariantResult) -> Diagnosis {
    let throughput = result.throughput.unwrap_or_default();
    let symptom = if result.transport.messages_dropped > 0 {
        format!("its queues drop {} messages", units::count(result.transport.messages_dropped))
    } else if throughput.backlog_grows {
        "its backlog grows".to_owned()
    } else if throughput.arrived_share < ARRIVED_MIN {
        format!("it delivers only {} of the writes", units::percent(throughput.arrived_share))
    } else {
        format!("its p99 is {}", units::duration_us(result.convergence.t100_us.including_missing().p99))
    };
    let reason = format!("the protocol is the limit: {symptom}, although no link or CPU is full on average");
    Diagnosis { bottleneck: Bottleneck::Protocol, reason }
}
