//! Collects each agent's scheduling delays and packet loss at the end of a measurement.

use std::time::Duration;

use rumormill_coordinator::{Cluster, RemoteCluster};
use rumormill_protocol::Error;
use rumormill_results::{FleetResult, Histogram, NetworkLoss};

use super::{FleetCluster, link::AgentHandle, merge::time_uncertainty_us};
use crate::message::{Query, QueryResponse};

/// A packet counts as lost if it takes longer than this plus two RTTs to the first agent.
const ARRIVAL_TIMEOUT: Duration = Duration::from_millis(100);

impl FleetCluster {
    /// Returns the fleet's part of the result for the measurement that just ended.
    pub(super) fn end_round(&mut self) -> FleetResult {
        // An error can be ignored, because lost agents are flagged in the result.
        let losses = self.collect_round().unwrap_or_default();
        let mut agents: Vec<_> = self.agents.iter().map(|link| link.result.clone()).collect();
        for (agent, loss) in agents.iter_mut().zip(losses) {
            agent.loss = loss;
        }

        let latest = agents.iter().map(|agent| agent.action_delay_us.max.max(agent.faults_late_us_max)).max();
        FleetResult {
            time_uncertainty_us: time_uncertainty_us(self.agents.iter().map(|link| link.uncertainty_ns_max)),
            negative_latencies: 0,
            action_delay_us_max: latest.unwrap_or(0),
            coordinator_busy_fraction: self.coordinator_busy_fraction,
            loss: FleetResult::total_loss(&agents),
            agents,
        }
    }

    /// Records the agents' scheduling delays and returns their packet loss.
    fn collect_round(&mut self) -> Result<Vec<Option<NetworkLoss>>, Error> {
        let sent = self.ask(Query::EndRound, |link: &mut AgentHandle, response| {
            let QueryResponse::EndRound { commands_late_us, faults_late_us_max, packets_sent } = response
            else {
                return None;
            };
            let mut late = Histogram::default();
            late.add_entries(commands_late_us);
            link.result.action_delay_us = late.summary();
            link.result.faults_late_us_max = faults_late_us_max;
            Some(packets_sent)
        })?;
        if sent.iter().flatten().all(Vec::is_empty) {
            return Ok(Vec::new());
        }

        // Let packets in flight arrive before counting them.
        let round_trip_ns = self.agents.iter().filter_map(|link| Some(link.reference?.round_trip_ns)).max();
        let round_trip = Duration::from_nanos(round_trip_ns.unwrap_or(0)).min(Duration::from_secs(1));
        self.advance_to(self.clock() + ARRIVAL_TIMEOUT + 2 * round_trip)?;
        let received = self.ask(Query::PacketsReceived, |link, response| match response {
            QueryResponse::PacketsReceived(by_node) if by_node.len() <= link.nodes.len() => {
                Some(ReceivedPackets { first_node: link.nodes.start, by_node })
            }
            _ => None,
        })?;
        Ok(losses(&sent, &received))
    }
}

/// The packets that one agent's nodes received from each agent.
struct ReceivedPackets {
    first_node: usize,
    by_node: Vec<Vec<u64>>,
}

/// Computes per-agent packet loss, ignoring lost agents. `sent` has each agent's packets to each node.
///
/// Nodes are compared one by one, so that a packet sent after the round can only hide a loss at its own
/// receiver.
fn losses(sent: &[Option<Vec<u64>>], received: &[Option<ReceivedPackets>]) -> Vec<Option<NetworkLoss>> {
    let mut losses: Vec<Option<NetworkLoss>> = vec![None; sent.len()];
    for from in 0..sent.len() {
        for to in (0..sent.len()).filter(|&to| to != from) {
            let (Some(sent), Some(received)) = (&sent[from], &received[to]) else { continue };
            for (&sent, by_agent) in sent.iter().skip(received.first_node).zip(&received.by_node) {
                let Some(&received) = by_agent.get(from) else { continue };
                losses[from].get_or_insert_default().outgoing.add(sent, received);
                losses[to].get_or_insert_default().incoming.add(sent, received);
            }
        }
    }
    losses
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loss_on_the_way_to_one_agent_is_its_incoming_loss() {
        let sent = [Some(vec![100; 6]), Some(vec![100; 6]), Some(vec![100; 6]), None];
        // Node 2 got more packets after the round, and node 3 is paused.
        let lossy = vec![vec![70, 0, 70, 3], vec![130, 0, 130, 3], Vec::new()];
        let received = [
            Some(ReceivedPackets { first_node: 0, by_node: vec![vec![0, 100, 100, 3]] }),
            Some(ReceivedPackets { first_node: 1, by_node: lossy }),
            Some(ReceivedPackets { first_node: 4, by_node: vec![vec![100, 100, 0, 3]] }),
            None,
        ];

        let fractions: Vec<_> = losses(&sent, &received)
            .into_iter()
            .map(|loss| loss.map(|loss| (loss.incoming.fraction, loss.outgoing.fraction)))
            .collect();
        assert_eq!(fractions, [Some((0.0, 0.1)), Some((0.15, 0.0)), Some((0.0, 0.1)), None]);
    }
}
