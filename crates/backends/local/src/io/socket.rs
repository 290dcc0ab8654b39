//! UDP socket creation and port allocation.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket},
    ops::RangeInclusive,
};

use rumormill_protocol::{Error, IpVersion};
use serde::{Deserialize, Serialize};
use socket2::{Domain, Protocol, SockAddr, Socket, Type};

/// Requested socket buffer size in bytes, per direction. The default of about 200 KiB can't absorb a burst of
/// full state.
pub const BUFFER_BYTES: usize = 1 << 20;

/// Nodes use 127.0.0.1 through 127.0.0.254, each with its own port space.
const MAX_LAST_BYTE: u8 = 254;

/// Returns how many loopback addresses nodes can use. IPv6 has only `::1`.
pub const fn addresses(ip: IpVersion) -> u8 {
    match ip {
        IpVersion::V4 => MAX_LAST_BYTE,
        IpVersion::V6 => 1,
    }
}

/// Socket buffer sizes in bytes, including the kernel's overhead.
#[derive(Clone, Copy)]
pub(crate) struct BufferSizes {
    pub(crate) receive: usize,
    pub(crate) send: usize,
}

/// An inclusive range of UDP ports, displayed as `40000-50000`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[display("{first}-{last}")]
pub struct PortRange {
    /// The lowest port, at least 1.
    pub first: u16,
    /// The highest port.
    pub last: u16,
}

impl PortRange {
    /// The number of ports.
    pub fn count(self) -> usize {
        (self.first..=self.last).len()
    }
}

/// Binds sockets to free ports. Without a range, it uses the next address when all ports of one address are
/// taken.
pub(crate) struct Binder {
    address: IpAddr,
    /// The ports that are left to try. `None` lets the kernel choose.
    ports: Option<RangeInclusive<u16>>,
}

impl Binder {
    pub(crate) fn new(address: IpAddr, ports: Option<PortRange>) -> Self {
        Self { address, ports: ports.map(|ports| ports.first..=ports.last) }
    }

    /// Returns a new UDP socket with its address and granted buffer sizes.
    pub(crate) fn bind(&mut self) -> Result<(UdpSocket, SocketAddr, BufferSizes), Error> {
        let socket =
            Socket::new(Domain::for_address((self.address, 0).into()), Type::DGRAM, Some(Protocol::UDP))?;
        socket.set_nonblocking(true)?;
        socket.set_recv_buffer_size(BUFFER_BYTES)?;
        socket.set_send_buffer_size(BUFFER_BYTES)?;

        while let Err(error) = socket.bind(&SockAddr::from(self.next_candidate()?)) {
            if error.kind() != io::ErrorKind::AddrInUse {
                return Err(error.into());
            }
            if self.ports.is_none() {
                self.address = next_loopback(self.address).ok_or(error)?;
            }
        }

        let buffers = BufferSizes { receive: socket.recv_buffer_size()?, send: socket.send_buffer_size()? };
        let socket = UdpSocket::from(socket);
        let address = socket.local_addr()?;
        Ok((socket, address, buffers))
    }

    fn next_candidate(&mut self) -> Result<SocketAddr, Error> {
        let port = self.ports.as_mut().map_or(Some(0), Iterator::next);
        let port = port.ok_or_else(|| {
            Error::failed("every port in `--ports` is in use").hint("use a wider port range")
        })?;
        Ok(SocketAddr::from((self.address, port)))
    }
}

/// The next loopback address. Only IPv4 has several.
fn next_loopback(address: IpAddr) -> Option<IpAddr> {
    let IpAddr::V4(address) = address else { return None };
    let is_last = !address.is_loopback() || address.octets()[3] >= MAX_LAST_BYTE;
    (!is_last).then(|| Ipv4Addr::from_bits(address.to_bits() + 1).into())
}
