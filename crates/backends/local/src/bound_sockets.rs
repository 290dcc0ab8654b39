use std::net::{IpAddr, SocketAddr, UdpSocket};

use rumormill_harness::ClusterError;

use crate::{
    batch::NodeSocket,
    socket::{Binder, Buffers, PortRange},
};

/// Bound sockets for nodes that do not exist yet. So all nodes can learn the addresses of the others before
/// they start.
pub struct BoundSockets {
    pub(crate) sockets: Vec<NodeSocket>,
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
        let (sockets, buffers) = open(nodes, address, ports)?;
        Self::from_sockets(sockets, buffers)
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
        let (mut sockets, buffers) = open(nodes + SpareSockets::COUNT, address, ports)?;
        let lowest = remove_least(&mut sockets, i32::from);
        let highest = remove_least(&mut sockets, |port| -i32::from(port));
        let inner = remove_least(&mut sockets, i32::from);
        Ok((Self::from_sockets(sockets, buffers)?, SpareSockets { lowest, highest, inner }))
    }

    fn from_sockets(sockets: Vec<PlainSocket>, buffers: Buffers) -> Result<Self, ClusterError> {
        let addresses = sockets.iter().map(|plain| plain.address).collect();
        let sockets: Result<_, _> = sockets.into_iter().map(|plain| NodeSocket::new(plain.socket)).collect();
        let sockets =
            sockets.map_err(|error| ClusterError::system("set the options of a UDP socket", error))?;
        Ok(Self { sockets, addresses, buffers })
    }

    /// The addresses of the nodes.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }
}

/// A socket without offloads.
struct PlainSocket {
    socket: UdpSocket,
    address: SocketAddr,
}

/// Returns the sockets, and the buffers that the kernel granted.
fn open(
    count: usize,
    address: IpAddr,
    ports: Option<PortRange>,
) -> Result<(Vec<PlainSocket>, Buffers), ClusterError> {
    let mut sockets = Vec::new();
    let mut buffers = Buffers { receive: 0, send: 0 };
    let mut binder = Binder::new(address, ports);
    for node in 0..count {
        let (socket, address, granted) = binder.bind().map_err(|error| {
            let what = "(each node needs one file descriptor and port)";
            ClusterError::system(format!("open the UDP socket of node {node} {what}"), error)
        })?;
        sockets.push(PlainSocket { socket, address });
        buffers = granted;
    }
    let Buffers { receive, send } = buffers;
    tracing::debug!(nodes = count, %address, receive_buffer_bytes = receive, send_buffer_bytes = send, "bound the sockets");
    Ok((sockets, buffers))
}

/// Removes the socket whose port has the lowest rank.
fn remove_least(sockets: &mut Vec<PlainSocket>, rank: fn(u16) -> i32) -> UdpSocket {
    let least = (0..sockets.len()).min_by_key(|&index| rank(sockets[index].address.port()));
    sockets.remove(least.expect("the spares were bound")).socket
}
