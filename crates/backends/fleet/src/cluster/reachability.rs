//! Preflight check that all agents can reach each other over UDP.

use rumormill_harness::ClusterError;
use rumormill_local::PortRange;

use super::{FleetCluster, launch::invalid_reply};
use crate::{
    message::{AgentRequest, ProbeAddresses, ProbePlan, Reply},
    random_number,
};

/// Suggested in the hint if the user didn't pass `--ports`.
const SUGGESTED_PORTS: PortRange = PortRange { first: 40_000, last: 50_000 };

impl FleetCluster {
    /// Has the agents exchange hellos. `ports` is the value of `--ports`.
    pub(super) fn check_reachability(
        &mut self,
        listeners: &[ProbeAddresses],
        ports: Option<PortRange>,
    ) -> Result<(), ClusterError> {
        let token = random_number();
        let replies = self.request(|own_index, _| {
            AgentRequest::Probe(ProbePlan { token, own_index, listeners: listeners.to_vec() })
        })?;

        let agents = self.agents.len();
        let mut without_clock = None;
        let mut blocked = Vec::new();
        for ((receiver, link), reply) in self.agents.iter_mut().enumerate().zip(replies) {
            let Reply::Probed { unreachable_agents, reference } = reply else {
                return Err(invalid_reply(link));
            };
            if unreachable_agents.len() >= agents
                || unreachable_agents.iter().any(|(sender, _)| *sender >= agents)
            {
                return Err(invalid_reply(link));
            }

            link.reference = reference;
            if reference.is_none() && unreachable_agents.is_empty() {
                without_clock = Some((receiver, 0, listeners[0][0].port()));
            }
            blocked.extend(unreachable_agents.into_iter().map(|(sender, port)| (sender, receiver, port)));
        }

        if blocked.is_empty() {
            blocked.extend(without_clock);
        }
        let Some(&(sender, receiver, port)) = blocked.iter().min() else { return Ok(()) };

        let from = &self.agents[sender].result;
        let to = &self.agents[receiver].result;
        let range = ports.unwrap_or(SUGGESTED_PORTS);
        let option = if ports.is_some() { String::new() } else { format!(", and pass `--ports {range}`") };
        Err(ClusterError::Fleet(format!(
            "{} cannot reach {} on UDP port {port} (from {} to {}); {} of {} paths between hosts \
             are blocked\n\
             hint: allow UDP ports {range} between the hosts in every firewall{option} (see \
             docs/guide/hosts.md)\n\
             hint: if the hosts have several networks, select one with `--interface`",
            from.name,
            to.name,
            from.address,
            to.address,
            blocked.len(),
            agents * (agents - 1)
        )))
    }
}
