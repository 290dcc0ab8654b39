//! The CSV files of a load test.

use rumormill_report::export::{
    csv::field,
    tables::{self, Line},
};

use super::{LatencyPercentile, LoadResult};

/// The columns of `steps.csv` after the row's name, as paths in a step of `load.json`.
const STEP_COLUMNS: [&str; 17] = [
    "offered_per_second",
    "delivered_per_second",
    "passed",
    "is_confirmation",
    "seconds",
    "boot_number",
    "convergence_p50/us",
    "convergence_p99/us",
    "bandwidth_bytes_per_second",
    "arrived_fraction",
    "superseded_fraction",
    "link_utilization",
    "cpu_utilization",
    "deliveries_per_cpu_second",
    "backlog_grows",
    "writes",
    "undelivered_writes",
];

impl LoadResult {
    /// One line per row at its sustained rate. Values are left empty if the rate is unconfirmed.
    pub(super) fn summary_csv(&self) -> String {
        let mut lines = Vec::new();
        for variant in &self.variants {
            let step = variant.sustained_step();
            let values = [
                Some(variant.sustained_writes_per_second),
                step.map(|step| step.bandwidth_bytes_per_second),
                step.and_then(|step| seconds(step.convergence_p50)),
                step.and_then(|step| seconds(step.convergence_p99)),
                step.map(|step| step.superseded_fraction),
            ];
            let values = if variant.is_conclusive() { values } else { Default::default() };

            lines.push(Line {
                point: &variant.point,
                variant: &variant.name,
                fields: values.map(tables::number).into(),
                status: variant.status,
                warnings: variant.warnings.iter().map(String::as_str).collect(),
            });
        }
        tables::table(&["sustained", "bandwidth", "convergence", "convergence-p99", "superseded"], &lines)
    }

    /// All steps in chronological order.
    pub(super) fn steps_csv(&self) -> String {
        let mut text = format!("variant,{}\n", STEP_COLUMNS.join(",").replace('/', "_"));
        for variant in &self.variants {
            for step in &variant.steps {
                let json = serde_json::to_value(step).expect("steps always serialize");
                text += &field(&variant.label());
                for column in STEP_COLUMNS {
                    let value = json.pointer(&format!("/{column}")).filter(|value| !value.is_null());
                    text += &format!(",{}", value.map(ToString::to_string).unwrap_or_default());
                }
                text.push('\n');
            }
        }
        text
    }
}

fn seconds(time: Option<LatencyPercentile>) -> Option<f64> {
    time.filter(|time| !time.is_lower_bound).map(|time| time.us as f64 / 1e6)
}
