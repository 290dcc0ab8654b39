//! `nodes.csv`: per-node traffic during the measured phase.

use rumormill_results::Run;

use super::csv::{Line, table};

pub(crate) fn write(run: &Run) -> Option<String> {
    table(run.recording.nodes.iter().enumerate().map(|(node, traffic)| {
        let mut line = Line::default();
        line.text("variant", &run.labels.variant);
        line.text("node", node);
        line.text("zone", traffic.zone.as_deref().unwrap_or_default());
        line.number("up_s", traffic.up_seconds);
        line.text("sent_bytes", traffic.sent_wire_bytes);
        line.text("received_bytes", traffic.received_wire_bytes);
        line
    }))
}
