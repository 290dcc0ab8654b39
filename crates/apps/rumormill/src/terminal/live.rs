//! Formats a cluster's live status, as a multiline view for terminals or a single line for logs.

use std::collections::VecDeque;

use rumormill_coordinator::{LiveStatus, LiveWrites, LoadLevel, MachineLoad};
use rumormill_results::units::{self, write_rate};

/// Samples in the bandwidth sparkline, at about one per second.
const SPARKLINE_LENGTH: usize = 30;

/// The bars of the sparkline, from zero to the largest value.
const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// The lines below the progress bar.
#[derive(Default)]
pub(super) struct LiveView {
    /// Recent samples in bytes per second, oldest first.
    bandwidths: VecDeque<f64>,
}

impl LiveView {
    /// Adds a status to the history.
    pub(super) fn record(&mut self, status: &LiveStatus) {
        if self.bandwidths.len() == SPARKLINE_LENGTH {
            self.bandwidths.pop_front();
        }
        self.bandwidths.push_back(status.wire_bytes_per_node_per_second);
    }

    /// Renders the view. Each row starts with a newline and fits in 80 columns.
    pub(super) fn lines(&self, status: &LiveStatus) -> String {
        let writes = active_writes(status);
        let rows = [
            ("writes", writes.map(throughput)),
            (
                "convergence",
                writes.map(|writes| {
                    convergence(writes).unwrap_or_else(|| "no writes converged yet".to_owned())
                }),
            ),
            ("bandwidth", Some(format!("{:<20}{}", bandwidth(status), self.sparkline()))),
            ("cluster", Some(nodes(status))),
            ("machine", status.machine_load.as_ref().map(|machine_load| machine(status, machine_load))),
        ];
        rows.into_iter().filter_map(|(label, text)| Some(format!("\n  {label:<13}{}", text?))).collect()
    }

    fn sparkline(&self) -> String {
        let largest = self.bandwidths.iter().copied().fold(f64::MIN_POSITIVE, f64::max);
        let last_bar = (BARS.len() - 1) as f64;
        self.bandwidths
            .iter()
            .map(|bandwidth| BARS[(bandwidth / largest * last_bar).round() as usize])
            .collect()
    }
}

/// Renders the status as a suffix for a log line, starting with a comma.
pub(super) fn one_line(status: &LiveStatus) -> String {
    let writes = active_writes(status);
    let parts = [
        writes.map(throughput),
        writes.and_then(convergence),
        Some(nodes(status)),
        Some(bandwidth(status)),
        status.machine_load.as_ref().map(|machine_load| machine(status, machine_load)),
    ];
    parts.into_iter().flatten().map(|part| format!(", {part}")).collect()
}

/// The write statistics, or `None` if the cluster is idle.
fn active_writes(status: &LiveStatus) -> Option<LiveWrites> {
    status.writes.filter(|writes| writes.offered_per_second > 0.0 || writes.delivered_per_second > 0.0)
}

fn throughput(writes: LiveWrites) -> String {
    format!(
        "{}/s offered, {}/s delivered",
        write_rate(writes.offered_per_second),
        write_rate(writes.delivered_per_second)
    )
}

fn convergence(writes: LiveWrites) -> Option<String> {
    Some(format!(
        "p50 {}, p99 {}",
        units::duration_us(writes.convergence_p50_us?),
        units::duration_us(writes.convergence_p99_us?)
    ))
}

fn bandwidth(status: &LiveStatus) -> String {
    format!("{} per node", units::bytes_per_second(status.wire_bytes_per_node_per_second))
}

fn nodes(status: &LiveStatus) -> String {
    let mut text = format!(
        "{} live nodes, {} links",
        units::count(status.nodes_up as u64),
        units::count(status.open_connections as u64)
    );
    if status.nodes_with_full_membership < status.nodes_up {
        text += &format!(", {} with full membership", units::count(status.nodes_with_full_membership as u64));
    }
    text
}

/// Machine load over the last second, naming the most strained resources.
fn machine(status: &LiveStatus, machine_load: &MachineLoad) -> String {
    let all = [
        ("lag", machine_load.lag),
        ("CPU", machine_load.cpu),
        ("drops", machine_load.drops),
        ("memory", machine_load.memory),
    ];
    let worst = all.iter().map(|(_, level)| *level).max().unwrap_or(LoadLevel::Good);
    let names: Vec<_> = all.iter().filter(|(_, level)| *level == worst).map(|(name, _)| *name).collect();
    let rating = match worst {
        LoadLevel::Good => "ok".to_owned(),
        LoadLevel::Warning => format!("strained: {}", names.join(", ")),
        LoadLevel::Saturated => format!("saturated: {}", names.join(", ")),
    };

    let busy = machine_load
        .busy_fraction
        .map(|fraction| format!("CPU {:.0}%, ", fraction * 100.0))
        .unwrap_or_default();
    let host = status.busiest_host.as_ref().map(|host| format!("busiest host {host}: ")).unwrap_or_default();
    format!("{host}{busy}lag p99 {}, {rating}", units::duration_us(status.lag_p99_us))
}
