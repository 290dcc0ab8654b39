//! The reaction to agents that fail. The run ends with the first one, and keeps what all agents have reported until then.

use tracing::info;

use super::{FleetCluster, connection::ConnectionError};

/// The result keeps this many characters of the reason, which can come from the host.
const REASON_CHARACTERS_MAX: usize = 500;

impl FleetCluster {
    /// Gives up an agent. Nobody connects to it again.
    pub(super) fn lose(&mut self, number: usize, error: &ConnectionError) {
        let link = &mut self.agents[number];
        info!(%error, "lost {}", link.name);
        link.result.lost = true;
        link.result.lost_at_us = Some(link.reported_until.micros());
        link.result.lost_reason = Some(error.to_string().chars().take(REASON_CHARACTERS_MAX).collect());
        link.connection.end();
        link.connection.disconnect();
    }
}
