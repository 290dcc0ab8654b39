//! `writes.csv`: dissemination over time. The measured phase is split into 50 windows, and each one with
//! writes gets a row.

use rumormill_results::{Run, metric};

use super::csv::{Line, table};

pub(crate) fn write(run: &Run) -> Option<String> {
    table(run.recording.windows.iter().map(|window| {
        let mut line = Line::default();
        line.text("variant", &run.labels.variant);
        line.number("time_s", window.from_us as f64 / 1e6);
        line.text(metric::WRITES, window.writes);
        line.number(metric::RELIABILITY, window.reliability);
        line.number(metric::DUPLICATES, window.duplicates_per_write);
        line.number(metric::CONTROL_MESSAGES, window.control_messages_per_write);
        line
    }))
}
