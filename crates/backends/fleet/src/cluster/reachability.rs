//! Finds out before the boot whether each agent can reach all others.

use rumormill_harness::ClusterError;
use rumormill_local::PortRange;

use super::{FleetCluster, launch::invalid_reply};
use crate::{
    message::{AgentRequest, Listeners, ProbePlan, Reply},
    random_number,
};

/// The ports that a message suggests if the user has chosen none.
const SUGGESTED_PORTS: PortRange = PortRange { first: 40_000, last: 50_000 };

impl FleetCluster {
    /// Lets the agents greet each other. `ports` is the choice of the user.
    pub(super) fn check_reachability(
        &mut self,
        listeners: &[Listeners],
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
        let option = if ports.is_some() { String::new() } else { format!(", and add --ports {range}") };
        Err(ClusterError::Fleet(format!(
            "{} cannot reach {} on UDP port {port} (from {} to {}). {} of {} paths between the hosts are blocked. \
             Give the firewall of each host a rule that accepts UDP from the other hosts on the \
             ports {range}{option}. If the hosts have several networks, choose one with --interface. \
             docs/guide/hosts.md has the commands",
            from.name,
            to.name,
            from.address,
            to.address,
            blocked.len(),
            agents * (agents - 1)
        )))
    }
}
