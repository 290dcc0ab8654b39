use std::{
    env, io,
    net::{IpAddr, SocketAddr, UdpSocket},
};

use anyhow::Context;
use rumormill_protocol::IpVersion;

/// Variables with the address of the host that started this agent. Slurm also passes on the variables of the user's session, so
/// its own comes first.
const LAUNCH_HOST_VARIABLES: [&str; 2] = ["SLURM_LAUNCH_NODE_IPADDR", "SSH_CONNECTION"];

/// Addresses reserved for documentation (RFC 5737 and RFC 3849). The route to them is the default route.
const DEFAULT_ROUTE_PROBES: [&str; 2] = ["192.0.2.1", "2001:db8::1"];

/// The address of this host at which other hosts can reach its nodes. It belongs to the route to the coordinator, or to the
/// default route if the coordinator uses the other IP version.
pub(super) fn own_address(ip: IpVersion) -> anyhow::Result<IpAddr> {
    let names = LAUNCH_HOST_VARIABLES.iter().filter_map(|name| env::var(name).ok());
    let others = names.chain(DEFAULT_ROUTE_PROBES.map(str::to_owned));
    let mut others = others.filter_map(|text| text.split(' ').next()?.parse::<IpAddr>().ok());
    let other = others.find(|address| IpVersion::from_address(*address) == ip);
    let source_address = other.and_then(|other| source_address_for(other).ok());
    source_address.with_context(|| {
        format!("network.ip is {}, but this host has no {ip} address for other hosts", u8::from(ip))
    })
}

/// The address of this host from which it reaches another host. The kernel looks up the route, and no packet is sent.
fn source_address_for(other: IpAddr) -> io::Result<IpAddr> {
    let socket = UdpSocket::bind(SocketAddr::new(IpVersion::from_address(other).any(), 0))?;
    // Any port will do.
    socket.connect(SocketAddr::new(other, 9))?;
    Ok(socket.local_addr()?.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_route_to_a_host_has_the_own_address() {
        assert_eq!(source_address_for(IpVersion::V4.loopback()).ok(), Some(IpVersion::V4.loopback()));
    }
}
