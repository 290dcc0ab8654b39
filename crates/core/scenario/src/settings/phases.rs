//! The `[phases]` table.

use std::time::Duration;

use rumormill_protocol::settings::{As, DAY, DurationIn, Span, Syntax, value_schema};
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;
use toml::Value;

pub(crate) const MEASURE_KEY: &str = "phases.measure";

const AUTO: &str = "auto";

/// `[phases]`: the duration of each phase of a run.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Phases {
    /// How long the workload runs before measurement starts. The default is extended if the sync strategy
    /// needs longer to reach a steady state, but an explicit value is used as is.
    #[default(Duration::from_secs(5))]
    #[serde(with = "Span::<0, DAY>")]
    pub warm_up: Duration,
    /// Start the fault schedule this long before the measured phase, so that `fault.at` counts from
    /// there. The default warm-up grows to fit it.
    #[serde(with = "Span::<0, DAY>")]
    pub fault_lead_time: Duration,
    /// Duration of the measured phase. `"auto"` is 35 s, or longer if writes are rare or the sync interval
    /// is long. With faults, it lasts until 30 s after the last one has ended.
    #[serde(with = "As::<Window>")]
    pub measure: Duration,
    /// How long to wait after the measured phase for writes to converge and failures to be detected. The
    /// wait is extended while writes are still arriving, by up to 300 gossip rounds or an hour (less in
    /// `load`). If you set less than 30 s, the wait is never extended.
    #[default(Duration::from_secs(60))]
    #[serde(with = "Span::<0, DAY>")]
    pub cool_down: Duration,
    /// Whether to measure detection latency after the cool-down, by crashing 10% of the nodes (at most 30)
    /// with no writes running. Defaults to false with faults, churn or a trace. If you enable it there, the
    /// cluster must recover during the cool-down. Use `repetitions` for more samples.
    #[default(true)]
    pub crash_round: bool,
}

impl Phases {
    /// The longest warm-up, unless the scenario asks for more.
    pub const MAX_AUTO_WARM_UP: Duration = Duration::from_secs(300);

    /// A shorter cool-down is a deliberate cutoff, so it is never extended.
    pub const MIN_FULL_COOL_DOWN: Duration = Duration::from_secs(30);

    /// The typical durations of the warm-up, measured phase, cool-down and crash round. The last two end once the
    /// cluster converges, usually well before their timeouts.
    pub fn expected_durations(&self) -> [Duration; 4] {
        const TYPICAL_WAIT: Duration = Duration::from_secs(8);
        let wait = self.cool_down.min(TYPICAL_WAIT);
        [self.warm_up, self.measure, wait, if self.crash_round { 2 * wait } else { Duration::ZERO }]
    }
}

/// The syntax of `phases.measure`. Until the builder resolves it, `"auto"` is zero.
struct Window;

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
