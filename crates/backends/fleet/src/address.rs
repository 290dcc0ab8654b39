//! Selects the IP address that an agent's nodes bind to.

use std::{
    env, io,
    net::{IpAddr, SocketAddr, UdpSocket},
    str::FromStr,
};

use ipnet::IpNet;
use nix::sys::socket::SockaddrIn6;
use rumormill_protocol::{Error, IpVersion};
use rumormill_results::text::list;
use serde::{Deserialize, Serialize};

/// Environment variables holding the address of the host that launched this agent. Slurm's comes first
/// because it also forwards the `SSH_CONNECTION` of the user's own session.
const LAUNCH_HOST_VARIABLES: [&str; 2] = ["SLURM_LAUNCH_NODE_IPADDR", "SSH_CONNECTION"];

/// Documentation addresses (RFC 5737 and RFC 3849), used to look up the default route.
const DEFAULT_ROUTE_PROBES: [&str; 2] = ["192.0.2.1", "2001:db8::1"];

/// Selects the network that nodes use on a multihomed host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
pub enum Interface {
    /// The name of an interface, such as `eth1`.
    Name(String),
    /// A subnet, such as `10.0.0.0/8`.
    Subnet(IpNet),
}

impl FromStr for Interface {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        if let Ok(subnet) = text.parse() {
            return Ok(Self::Subnet(subnet));
        }
        if text.is_empty() || text.contains(['/', ' ']) || text.parse::<IpAddr>().is_ok() {
            return Err(Error::failed(
                "expected an interface name such as `eth1` or a subnet such as `10.0.0.0/8`",
            ));
        }
        Ok(Self::Name(text.to_owned()))
    }
}

impl Interface {
    /// Returns this host's first matching address.
    pub(super) fn address(&self, ip: IpVersion) -> Result<IpAddr, Error> {
        let mut others = Vec::new();
        for interface in nix::ifaddrs::getifaddrs()
            .map_err(|error| Error::system("cannot list the network interfaces", error))?
        {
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
        Err(Error::failed(format!("`--interface {self}` matches no {ip} address on this host"))
            .hint(format!("available interfaces: {others}")))
    }
}

/// Returns the address at which other hosts can reach this one: the source address of the route to the
/// coordinator, or of the default route if the coordinator uses the other IP version.
pub(super) fn own_address(ip: IpVersion) -> Result<IpAddr, Error> {
    let names = LAUNCH_HOST_VARIABLES.iter().filter_map(|name| env::var(name).ok());
    let others = names.chain(DEFAULT_ROUTE_PROBES.map(str::to_owned));
    let mut others = others.filter_map(|text| text.split(' ').next()?.parse::<IpAddr>().ok());
    let other = others.find(|address| IpVersion::from_address(*address) == ip);

    let source_address = other.and_then(|other| source_address_for(other).ok());
    source_address.ok_or_else(|| {
        Error::input(format!("`network.ip` is {}, but this host has no routable {ip} address", u8::from(ip)))
            .hint("change `network.ip`, or select a network with `--interface`")
    })
}

/// Asks the kernel which source address it would use to reach `other`, without sending a packet.
fn source_address_for(other: IpAddr) -> io::Result<IpAddr> {
    let socket = UdpSocket::bind(SocketAddr::new(IpVersion::from_address(other).any(), 0))?;
    // Any port will do.
    socket.connect(SocketAddr::new(other, 9))?;
    Ok(socket.local_addr()?.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOOPBACK: &str = if cfg!(target_os = "linux") { "lo" } else { "lo0" };

    #[test]
    fn an_interface_is_found_by_name_or_subnet() {
        let address = |text: &str| text.parse::<Interface>()?.address(IpVersion::V4);
        for text in [LOOPBACK, "127.0.0.0/8"] {
            assert_eq!(address(text).ok(), Some(IpVersion::V4.loopback()));
        }

        for text in ["none7", "::1/128"] {
            let error = address(text).expect_err("no address matches").to_string();
            assert!(error.contains(text), "{error}");
            assert!(error.contains(&format!("{LOOPBACK} (127.0.0.1)")), "{error}");
        }

        for text in ["10.0.0.0/33", "10.0.0.1"] {
            assert!(text.parse::<Interface>().is_err(), "{text}");
        }
    }

    #[test]
    fn the_source_address_for_loopback_is_loopback() {
        assert_eq!(source_address_for(IpVersion::V4.loopback()).ok(), Some(IpVersion::V4.loopback()));
    }
}
