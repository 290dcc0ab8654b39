//! Agent failure handling. The first failure ends the run, keeping everything reported so far.

use tracing::info;

use rumormill_protocol::split_hints;

use super::{FleetCluster, connection::ConnectionError};

/// The reason may come from an untrusted host, so it is truncated.
const REASON_CHARACTERS_MAX: usize = 500;

impl FleetCluster {
    /// Marks an agent as lost and disconnects it for good.
    pub(super) fn mark_lost(&mut self, number: usize, error: &ConnectionError) {
        let link = &mut self.agents[number];
        info!(%error, "lost {}", link.name);
        link.result.lost = true;
        link.result.lost_at_us = Some(link.reported_until.micros());

        // The reason is quoted in the middle of a warning, where a hint would be out of place.
        let error = error.to_string();
        let (reason, _) = split_hints(&error);
        link.result.lost_reason = Some(reason.chars().take(REASON_CHARACTERS_MAX).collect());

        link.connection.end();
        link.connection.disconnect();
    }
}
