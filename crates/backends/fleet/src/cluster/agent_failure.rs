//! Agent failure handling. The first failure ends the run, keeping everything reported so far.

use rumormill_protocol::Error;
use tracing::info;

use super::FleetCluster;

/// The reason may come from an untrusted host, so it is truncated.
const MAX_REASON_CHARACTERS: usize = 500;

impl FleetCluster {
    /// Marks an agent as lost and disconnects it for good.
    pub(super) fn mark_lost(&mut self, number: usize, error: &Error) {
        let link = &mut self.agents[number];
        info!(error.message, "lost {}", link.name);
        link.result.lost = true;
        link.result.lost_at_us = Some(link.reported_until.micros());

        // The reason is quoted in the middle of a warning, where a hint would be out of place.
        link.result.lost_reason = Some(error.message.chars().take(MAX_REASON_CHARACTERS).collect());

        link.connection.end();
        link.connection.disconnect();
    }
}
