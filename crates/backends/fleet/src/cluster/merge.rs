//! Merges the agents' counters and resource usage.

use std::collections::BTreeMap;

use rumormill_coordinator::CounterSnapshot;
use rumormill_results::{CpuQuota, MachineUsage};

use super::{FleetCluster, link::AgentHandle};

impl FleetCluster {
    /// Combines the agents' snapshots.
    ///
    /// Kernel counters are counted once per network namespace. With several namespaces, interface counters
    /// are omitted because they include the control connections.
    pub(super) fn merge_snapshots(&self, parts: Vec<CounterSnapshot>) -> CounterSnapshot {
        let mut snapshot = CounterSnapshot::default();
        let mut drops = BTreeMap::<&str, u64>::new();
        for (link, part) in self.agents.iter().zip(parts) {
            let seen = drops.entry(&link.location.network).or_default();
            *seen = (*seen).max(part.kernel_drops);
            snapshot.nodes.extend(part.nodes);
            snapshot.stalls.extend(part.stalls);
            snapshot.lag.add(&part.lag);
            if snapshot.interface.is_none() {
                snapshot.interface = part.interface;
            }
        }

        snapshot.kernel_drops = drops.values().sum();
        if drops.len() > 1 {
            snapshot.interface = None;
        }
        snapshot
    }

    /// Returns the host with the highest CPU utilization, or `None` if all agents are local.
    pub(super) fn busiest_host(&self) -> Option<(String, MachineUsage)> {
        let busy = |link: &AgentHandle| link.recent_usage.machine_busy_fraction.unwrap_or(0.0);
        let hosts = self.agents.iter().filter(|link| link.result.environment.is_some());
        hosts
            .max_by(|left, right| busy(left).total_cmp(&busy(right)))
            .map(|link| (link.result.name.clone(), link.recent_usage))
    }

    /// Removes this run's other processes on the same machine from each agent's `other_cpu_fraction`.
    pub(super) fn exclude_own_usage(&mut self, reports: &[(String, MachineUsage)]) {
        for link in &mut self.agents {
            let colocated = reports.iter().filter(|(machine, _)| *machine == link.location.machine);
            let machine = merge_machine_usage(&colocated.map(|(_, report)| report).collect::<Vec<_>>());
            let usage = &mut link.result.load;
            usage.other_cpu_fraction =
                usage.other_cpu_fraction.zip(machine.other_cpu_fraction).map(|(own, all)| own.min(all));
        }
    }
}

/// Returns the error bound for a time difference between any two processes, given each agent's clock error
/// bound in nanoseconds.
pub(super) fn time_uncertainty_us(agents: impl Iterator<Item = u64>) -> u64 {
    let mut worst: Vec<u64> = agents.map(|nanos| nanos.div_ceil(1_000)).collect();
    worst.sort_unstable_by(|left, right| right.cmp(left));
    worst.iter().take(2).sum()
}

/// Merges per-process usage reports. CPU time and memory are summed, while utilization is taken from the
/// busiest machine.
pub(super) fn merge(reports: &[(String, MachineUsage)]) -> MachineUsage {
    let mut machines = BTreeMap::<&str, Vec<&MachineUsage>>::new();
    for (machine, report) in reports {
        machines.entry(machine).or_default().push(report);
    }

    let mut merged: Option<MachineUsage> = None;
    for reports in machines.into_values() {
        let all = merge_machine_usage(&reports);
        merged = Some(match merged {
            None => all,
            Some(others) => MachineUsage {
                wall_seconds: others.wall_seconds.max(all.wall_seconds),
                cpu_seconds: others.cpu_seconds + all.cpu_seconds,
                nodes_cpu_seconds: nodes_cpu_seconds([&others, &all]),
                nodes_rss_bytes: None,
                machine_busy_fraction: max_of_options(
                    others.machine_busy_fraction,
                    all.machine_busy_fraction,
                ),
                other_cpu_fraction: max_of_options(others.other_cpu_fraction, all.other_cpu_fraction),
                swapped_in_pages: others.swapped_in_pages.max(all.swapped_in_pages),
                major_faults: others.major_faults.max(all.major_faults),
                memory_stalled_fraction: max_of_options(
                    others.memory_stalled_fraction,
                    all.memory_stalled_fraction,
                ),
                memory_available_bytes: [others, all]
                    .iter()
                    .filter_map(|usage| usage.memory_available_bytes)
                    .min(),
                peak_rss_bytes: [others.peak_rss_bytes, all.peak_rss_bytes].into_iter().sum(),
                cpu_quota: most_throttled([&others, &all]),
            },
        });
    }

    merged.unwrap_or_default()
}

fn merge_machine_usage(reports: &[&MachineUsage]) -> MachineUsage {
    let busy = reports.iter().filter_map(|report| report.machine_busy_fraction).reduce(f64::max);
    // A process's own utilization is the machine's total minus that of all other processes.
    let own: f64 = reports
        .iter()
        .filter_map(|report| Some((report.machine_busy_fraction? - report.other_cpu_fraction?).max(0.0)))
        .sum();

    MachineUsage {
        wall_seconds: reports.iter().map(|report| report.wall_seconds).fold(0.0, f64::max),
        cpu_seconds: reports.iter().map(|report| report.cpu_seconds).sum(),
        nodes_cpu_seconds: nodes_cpu_seconds(reports.iter().copied()),
        nodes_rss_bytes: None,
        machine_busy_fraction: busy,
        other_cpu_fraction: busy.map(|busy| (busy - own).max(0.0)),
        swapped_in_pages: reports.iter().filter_map(|report| report.swapped_in_pages).max(),
        major_faults: reports.iter().map(|report| report.major_faults).sum(),
        memory_stalled_fraction: reports
            .iter()
            .filter_map(|report| report.memory_stalled_fraction)
            .reduce(f64::max),
        memory_available_bytes: reports.iter().filter_map(|report| report.memory_available_bytes).min(),
        peak_rss_bytes: reports.iter().map(|report| report.peak_rss_bytes).sum(),
        cpu_quota: most_throttled(reports.iter().copied()),
    }
}

fn nodes_cpu_seconds<'a>(reports: impl IntoIterator<Item = &'a MachineUsage>) -> Option<f64> {
    reports.into_iter().filter_map(|report| report.nodes_cpu_seconds).reduce(|sum, seconds| sum + seconds)
}

fn most_throttled<'a>(reports: impl IntoIterator<Item = &'a MachineUsage>) -> Option<CpuQuota> {
    let quotas = reports.into_iter().filter_map(|report| report.cpu_quota);
    quotas.max_by(|left, right| left.throttled_fraction.total_cmp(&right.throttled_fraction))
}

fn max_of_options(left: Option<f64>, right: Option<f64>) -> Option<f64> {
    [left, right].into_iter().flatten().reduce(f64::max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_between_two_agents_is_the_sum_of_their_clock_errors() {
        assert_eq!(time_uncertainty_us([19_001, 7_000, 3_000].into_iter()), 27);
        assert_eq!(time_uncertainty_us([7_000].into_iter()), 7);
    }

    #[test]
    fn merged_usage_reports_the_busiest_machine() {
        let report = |busy, other, cpu_seconds| MachineUsage {
            machine_busy_fraction: Some(busy),
            other_cpu_fraction: Some(other),
            cpu_seconds,
            peak_rss_bytes: Some(100),
            ..MachineUsage::default()
        };

        // Two processes use 0.2 and 0.3 of a machine whose total is 0.6. Another machine is almost idle.
        let here = |report| ("here".to_owned(), report);
        let reports = [
            here(report(0.6, 0.4, 2.0)),
            here(report(0.6, 0.3, 3.0)),
            ("there".into(), report(0.2, 0.0, 1.0)),
        ];

        let merged = merge(&reports);
        assert_eq!((merged.cpu_seconds, merged.peak_rss_bytes), (6.0, Some(300)));
        assert_eq!(merged.machine_busy_fraction, Some(0.6));
        assert!(merged.other_cpu_fraction.is_some_and(|other| (other - 0.1).abs() < 1e-9));
    }
}
