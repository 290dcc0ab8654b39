//! `phases.measure = "auto"`: a measured phase that covers a whole protocol cycle, whatever the cluster size, as well
//! as all faults and the recovery from them.

use std::time::Duration;

use rumormill_protocol::{
    parse_duration,
    settings::{DAY, DurationIn, SYNC_INTERVAL, Syntax, value_schema},
};
use schemars::Schema;
use toml::Value;

use crate::{Case, FaultKind, Scenario, TraceNode};

pub(crate) const KEY: &str = "phases.measure";

const AUTO: &str = "auto";

/// The default protocol's longest cycle is its broadcast tree rebuild, after both 30 s and 64 writes. These
/// minimums are slightly higher so that the window covers the whole rebuild. At 10 writes/s, three such runs
/// yield enough samples for a p99.
const MIN_DURATION: Duration = Duration::from_secs(35);
const MIN_WRITES: f64 = 70.0;

/// Caps how far a low write rate can extend the phase.
const MAX_WAIT_FOR_WRITES_SECONDS: f64 = 100.0;

const MAX_DURATION: Duration = Duration::from_secs(300);

/// How long to keep measuring after the last fault. Detection and catch-up usually take less than half of this.
const RECOVERY: Duration = Duration::from_secs(30);

/// The syntax of `phases.measure`. Until the builder resolves it, `"auto"` is zero.
pub(crate) struct Window;

impl Syntax for Window {
    type Parsed = Duration;

    fn read(value: &Value) -> Option<Duration> {
        if value.as_str() == Some(AUTO) { Some(Duration::ZERO) } else { DurationIn::<1, DAY>::read(value) }
    }

    fn write(window: Duration) -> Value {
        if window.is_zero() { AUTO.into() } else { DurationIn::<1, DAY>::write(window) }
    }

    fn schema() -> Schema {
        value_schema(&["string"], r#"a duration from "1ms" to "1day", or "auto""#)
    }
}

impl Scenario {
    /// The derived length. It doesn't depend on the sync strategy, so that all rows of a comparison share it.
    pub(crate) fn auto_window(&self) -> Duration {
        let mut window = MIN_DURATION;

        let rate = self.workload.writes_per_second;
        if rate > 0.0 {
            window = window
                .max(Duration::from_secs_f64((MIN_WRITES / rate).min(MAX_WAIT_FOR_WRITES_SECONDS).ceil()));
        }

        let sync_interval =
            self.node.values.get(SYNC_INTERVAL).and_then(|value| parse_duration(value.as_str()?).ok());
        window = window.max(sync_interval.unwrap_or_default());

        let recovered_at = self.whole_bursts(self.recovered_at());
        self.whole_bursts(window).min(MAX_DURATION).max(recovered_at).min(Duration::from_millis(DAY))
    }

    fn whole_bursts(&self, window: Duration) -> Duration {
        let interval = self.workload.burst_interval;
        if interval.is_zero() { window } else { interval.mul_f64(window.div_duration_f64(interval).ceil()) }
    }

    /// How long a measured phase must be to cover all faults and a recovery, or zero without faults. The events of
    /// a trace count too, unless it has writes, which would run out.
    pub fn recovered_at(&self) -> Duration {
        let fault_log = self.workload.trace.as_ref().filter(|trace| trace.outline.writes == 0);
        let traced = fault_log.and_then(|trace| {
            let last = trace.outline.nodes.iter().filter_map(TraceNode::last_change_at).max()?;
            Some(last.saturating_sub(trace.warm_up))
        });

        let Some(end) = self.faults_end_at().max(traced) else { return Duration::ZERO };
        Duration::from_secs_f64((end + RECOVERY).as_secs_f64().ceil()).min(Duration::from_millis(DAY))
    }

    /// When the last `[[fault]]` is over, from the start of the measured phase.
    pub(crate) fn faults_end_at(&self) -> Option<Duration> {
        let ends =
            self.faults.iter().map(|fault| fault.at + fault.over + fault.ends_after().unwrap_or_default());
        Some(ends.max()?.saturating_sub(self.phases.fault_lead_time))
    }
}

impl Case {
    /// When the last fault ends, from the start of the measured phase, if that leaves no time for a recovery.
    pub fn late_fault_end(&self) -> Option<Duration> {
        let faults = self.plan.faults.iter().filter(|fault| fault.kind != FaultKind::JoinStorm);
        let last = faults.map(|fault| fault.at + fault.ends_after().unwrap_or_default()).max()?;
        let end = last.saturating_sub(self.phases.fault_lead_time);
        (end + RECOVERY / 2 > self.phases.measure).then_some(end)
    }
}

#[cfg(test)]
mod tests {
    use crate::testing;

    #[test]
    fn each_point_derives_its_own_window_also_from_the_saved_scenario() {
        for (list, expected) in [
            ("nodes = [10, 10000]", &[35, 35][..]),
            ("\"workload.writes_per_second\" = [0, 0.01, 1, 1000]", &[35, 100, 70, 35]),
            ("sync_interval = [\"1500ms\", \"1m\", \"1h\"]", &[35, 60, 300]),
            ("burst_interval = [\"5s\", \"20s\"]", &[35, 40]),
        ] {
            let mut text =
                format!("phases.measure = \"auto\"\nworkload.writes_per_second = 10\n[matrix]\n{list}");
            for _ in 0..2 {
                let mut builder = testing::builder();
                builder.overlay(&text).expect("valid keys");
                let matrix = builder.into_matrix(|_| Ok(())).expect("a valid scenario");
                let seconds: Vec<_> =
                    matrix.cases.iter().map(|point| point.phases.measure.as_secs()).collect();
                assert_eq!(seconds, expected, "{text}");
                text = matrix.to_toml();
            }
        }
    }
}
