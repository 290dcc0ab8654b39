use std::net::{IpAddr, SocketAddr, UdpSocket};

use rumormill_harness::ClusterError;

use crate::socket::{Binder, Buffers, PortRange};

/// Bound sockets for nodes that do not exist yet. So all nodes can learn the addresses of the others before
/// they start.
pub struct BoundSockets {
    pub(crate) sockets: Vec<UdpSocket>,
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) buffers: Buffers,
}

/// Three sockets beside those of the nodes, with which an agent tests the network. They do not block.
pub struct SpareSockets {
    /// Its port is below those of all nodes.
    pub lowest: UdpSocket,
    /// Its port is above those of all nodes.
    pub highest: UdpSocket,
    /// Its port is between the other two.
    pub inner: UdpSocket,
}

impl SpareSockets {
    /// The number of ports that they take.
    pub const COUNT: usize = 3;
}

impl BoundSockets {
    /// Binds a socket for each node to its own port at an address of this host. If a loopback address of IPv4
    /// has no free port, the next addresses are used as well. Without `ports`, the kernel chooses them.
    ///
    /// # Errors
    /// If the operating system refuses a socket.
    pub fn bind(nodes: usize, address: IpAddr, ports: Option<PortRange>) -> Result<Self, ClusterError> {
        let mut bound =
            Self { sockets: Vec::new(), addresses: Vec::new(), buffers: Buffers { receive: 0, send: 0 } };
        let mut binder = Binder::new(address, ports);
        for node in 0..nodes {
            let (socket, address, granted) = binder.bind().map_err(|error| {
                let what = "(each node needs one file descriptor and port)";
                ClusterError::system(format!("open the UDP socket of node {node} {what}"), error)
            })?;
            bound.sockets.push(socket);
            bound.addresses.push(address);
            bound.buffers = granted;
        }
        let Buffers { receive, send } = bound.buffers;
        tracing::debug!(nodes, %address, receive_buffer_bytes = receive, send_buffer_bytes = send, "bound the sockets");
        Ok(bound)
    }

    /// Like [`bind`](Self::bind), with spare sockets. A firewall that opens the ports of those also opens the ports of all nodes.
    ///
    /// # Errors
    /// If the operating system refuses a socket.
    pub fn bind_with_spares(
        nodes: usize,
        address: IpAddr,
        ports: Option<PortRange>,
    ) -> Result<(Self, SpareSockets), ClusterError> {
        let mut bound = Self::bind(nodes + SpareSockets::COUNT, address, ports)?;
        let lowest = bound.remove_least(i32::from);
        let highest = bound.remove_least(|port| -i32::from(port));
        let inner = bound.remove_least(i32::from);
        Ok((bound, SpareSockets { lowest, highest, inner }))
    }

    /// Removes the socket whose port has the lowest rank.
    fn remove_least(&mut self, rank: fn(u16) -> i32) -> UdpSocket {
        let indexes = 0..self.addresses.len();
        let index =
            indexes.min_by_key(|&index| rank(self.addresses[index].port())).expect("the spares were bound");
        self.addresses.remove(index);
        self.sockets.remove(index)
    }

    /// The addresses of the nodes.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }
}
