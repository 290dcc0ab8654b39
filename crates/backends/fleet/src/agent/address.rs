use std::{
    env, fmt, io,
    net::{IpAddr, SocketAddr, UdpSocket},
    str::FromStr,
};

use anyhow::{Context, bail};
use ipnet::IpNet;
use nix::sys::socket::SockaddrIn6;
use rumormill_protocol::{IpVersion, text::list};
use serde::{Deserialize, Serialize};

/// Variables with the address of the host that started this agent. Slurm also passes on the variables of the user's session, so
/// its own comes first.
const LAUNCH_HOST_VARIABLES: [&str; 2] = ["SLURM_LAUNCH_NODE_IPADDR", "SSH_CONNECTION"];

/// Addresses reserved for documentation (RFC 5737 and RFC 3849). The route to them is the default route.
const DEFAULT_ROUTE_PROBES: [&str; 2] = ["192.0.2.1", "2001:db8::1"];

/// The network of the nodes on hosts with several ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Interface {
    /// The name of an interface, such as `eth1`.
    Name(String),
    /// A subnet, such as `10.0.0.0/8`.
    Subnet(IpNet),
}

impl FromStr for Interface {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        if let Ok(subnet) = text.parse() {
            return Ok(Self::Subnet(subnet));
        }
        if text.is_empty() || text.contains(['/', ' ']) || text.parse::<IpAddr>().is_ok() {
            bail!("give the name of an interface such as eth1, or a subnet such as 10.0.0.0/8");
        }
        Ok(Self::Name(text.to_owned()))
    }
}

impl fmt::Display for Interface {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => name.fmt(out),
            Self::Subnet(subnet) => subnet.fmt(out),
        }
    }
}

impl Interface {
    /// The first address of this host that matches. The error lists all its addresses.
    pub(super) fn address(&self, ip: IpVersion) -> anyhow::Result<IpAddr> {
        let mut others = Vec::new();
        for interface in nix::ifaddrs::getifaddrs().context("cannot list the network interfaces")? {
            let Some(address) = interface.address else { continue };
            let v4 = address.as_sockaddr_in().map(|address| IpAddr::V4(address.ip()));
            // A link-local address has no meaning without its interface.
            let v6 = address
                .as_sockaddr_in6()
                .map(SockaddrIn6::ip)
                .filter(|address| !address.is_unicast_link_local());
            let Some(address) =
                v4.or(v6.map(IpAddr::V6)).filter(|address| IpVersion::from_address(*address) == ip)
            else {
                continue;
            };
            let matches = match self {
                Self::Name(name) => *name == interface.interface_name,
                Self::Subnet(subnet) => subnet.contains(&address),
            };
            if matches {
                return Ok(address);
            }
            others.push(format!("{} ({address})", interface.interface_name));
        }
        let others = if others.is_empty() { "none".to_owned() } else { list(&others) };
        bail!("--interface {self} matches no {ip} address of this host, which has {others}")
    }
}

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
    fn an_interface_is_found_by_name_or_subnet() {
        let address = |text: &str| text.parse::<Interface>()?.address(IpVersion::V4);
        for text in ["lo", "127.0.0.0/8"] {
            assert_eq!(address(text).ok(), Some(IpVersion::V4.loopback()));
        }
        for (text, part) in [
            ("none7", "lo (127.0.0.1)"),
            ("::1/128", "matches no"),
            ("10.0.0.0/33", "such as"),
            ("10.0.0.1", "such as"),
        ] {
            assert!(address(text).is_err_and(|error| error.to_string().contains(part)), "{text}");
        }
    }

    #[test]
    fn the_route_to_a_host_has_the_own_address() {
        assert_eq!(source_address_for(IpVersion::V4.loopback()).ok(), Some(IpVersion::V4.loopback()));
    }
}
