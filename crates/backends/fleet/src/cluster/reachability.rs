//! Preflight check that all agents can reach each other over UDP.

use rumormill_local::PortRange;
use rumormill_net::MAX_PACKET_BYTES;
use rumormill_protocol::{Error, NodeId};

use super::{FleetCluster, launch::invalid_reply};
use crate::{
    message::{AgentRequest, PathError, ProbeAddresses, ProbePlan, Reply},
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
    ) -> Result<(), Error> {
        let token = random_number();
        let replies = self.request(|own_index, _| {
            let first_nodes = self.agents.iter().map(|link| NodeId(link.nodes.start as u32)).collect();
            AgentRequest::Probe(ProbePlan { token, own_index, listeners: listeners.to_vec(), first_nodes })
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
                without_clock = Some((receiver, 0, PathError::Blocked { port: listeners[0][0].port() }));
            }
            blocked.extend(unreachable_agents.into_iter().map(|(sender, error)| (sender, receiver, error)));
        }

        if blocked.is_empty() {
            blocked.extend(without_clock);
        }
        let Some(&(sender, receiver, error)) = blocked.iter().min() else { return Ok(()) };

        let from = &self.agents[sender].result;
        let to = &self.agents[receiver].result;
        let how = match error {
            PathError::Blocked { port } => format!("on UDP port {port}"),
            PathError::SmallMtu => {
                format!("with {MAX_PACKET_BYTES} B UDP payloads, although small ones arrive")
            }
            PathError::Nat { source } => format!("without NAT, which changes the source address to {source}"),
        };
        Err(Error::failed(format!(
            "{} cannot reach {} {how} (from {} to {}); {} of {} paths between hosts are blocked",
            from.name,
            to.name,
            from.address,
            to.address,
            blocked.len(),
            agents * (agents - 1)
        ))
        .hint(format!("{} (see docs/guide/hosts.md)", hint(error, ports)))
        .hint("if the hosts have several networks, select one with `--interface`"))
    }
}

fn hint(error: PathError, ports: Option<PortRange>) -> String {
    match error {
        PathError::Blocked { .. } => {
            let range = ports.unwrap_or(SUGGESTED_PORTS);
            let option =
                if ports.is_some() { String::new() } else { format!(", and pass `--ports {range}`") };
            format!("allow UDP ports {range} between the hosts in every firewall{option}")
        }
        PathError::SmallMtu => "raise the path MTU to 1280 B, and remove any filter on packet size".into(),
        PathError::Nat { .. } => "connect the hosts directly or through a VPN".into(),
    }
}
