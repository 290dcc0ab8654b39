//! Binds the nodes' sockets ahead of launch.

use std::net::{IpAddr, SocketAddr, UdpSocket};

use rumormill_coordinator::raise_descriptor_limit;
use rumormill_protocol::Error;

use crate::io::{BufferSizes, NodeSocket, PortRange, socket::Binder};

/// Sockets that are bound before their nodes exist, so that every node knows all addresses at startup.
pub struct BoundSockets {
    pub(crate) sockets: Vec<NodeSocket>,
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) buffers: BufferSizes,
}

/// Extra nonblocking sockets that an agent uses to probe the network.
pub struct SpareSockets {
    /// Bound below all node ports.
    pub lowest: UdpSocket,
    /// Bound above all node ports.
    pub highest: UdpSocket,
    /// Bound between the other two. Like a node's socket, it doesn't allow fragmentation.
    pub inner: UdpSocket,
}

impl SpareSockets {
    /// Number of spare sockets.
    pub const COUNT: usize = 3;
}

impl BoundSockets {
    /// Binds one socket per node on `address`, using ephemeral ports unless `ports` is given. If an IPv4
    /// loopback address runs out of ports, the following addresses are used too.
    ///
    /// # Errors
    /// Fails if a socket cannot be created or bound.
    pub fn bind(nodes: usize, address: IpAddr, ports: Option<PortRange>) -> Result<Self, Error> {
        let (sockets, buffers) = open(nodes, address, ports)?;
        Self::from_sockets(sockets, buffers)
    }

    /// Like [`bind`](Self::bind), plus spare sockets that bracket the nodes' ports, so that probing them
    /// tests a firewall's whole port range.
    ///
    /// # Errors
    /// Fails if a socket cannot be created or bound.
    pub fn bind_with_spares(
        nodes: usize,
        address: IpAddr,
        ports: Option<PortRange>,
    ) -> Result<(Self, SpareSockets), Error> {
        let (mut sockets, buffers) = open(nodes + SpareSockets::COUNT, address, ports)?;
        let lowest = remove_least(&mut sockets, i32::from);
        let highest = remove_least(&mut sockets, |port| -i32::from(port));
        let inner = node_socket(remove_least(&mut sockets, i32::from))?.socket;
        Ok((Self::from_sockets(sockets, buffers)?, SpareSockets { lowest, highest, inner }))
    }

    fn from_sockets(sockets: Vec<PlainSocket>, buffers: BufferSizes) -> Result<Self, Error> {
        let addresses = sockets.iter().map(|plain| plain.address).collect();
        let sockets = sockets.into_iter().map(|plain| node_socket(plain.socket)).collect::<Result<_, _>>()?;
        Ok(Self { sockets, addresses, buffers })
    }

    /// The addresses of the nodes.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }
}

fn node_socket(socket: UdpSocket) -> Result<NodeSocket, Error> {
    let socket =
        NodeSocket::new(socket).map_err(|error| Error::system("cannot set UDP socket options", error))?;
    socket.check_receive().map_err(|error| {
        Error::system("cannot receive UDP packets", error)
            .hint("allow the `recvmmsg` system call in this sandbox, or use `--on sim`")
    })?;
    Ok(socket)
}

/// A socket without offloads.
struct PlainSocket {
    socket: UdpSocket,
    address: SocketAddr,
}

/// Returns the sockets and the buffer sizes that the kernel granted.
fn open(
    count: usize,
    address: IpAddr,
    ports: Option<PortRange>,
) -> Result<(Vec<PlainSocket>, BufferSizes), Error> {
    raise_descriptor_limit();

    let mut sockets = Vec::new();
    let mut buffers = BufferSizes { receive: 0, send: 0 };
    let mut binder = Binder::new(address, ports);
    for node in 0..count {
        let (socket, address, granted) = binder.bind().map_err(|error| {
            let what = "(each node needs one file descriptor and port)";
            error.context(format!("cannot open the UDP socket of node {node} {what}"))
        })?;
        sockets.push(PlainSocket { socket, address });
        buffers = granted;
    }

    let BufferSizes { receive, send } = buffers;
    tracing::debug!(
        nodes = count,
        %address,
        receive_buffer_bytes = receive,
        send_buffer_bytes = send,
        "bound the sockets"
    );
    Ok((sockets, buffers))
}

/// Removes the socket whose port has the lowest rank.
fn remove_least(sockets: &mut Vec<PlainSocket>, rank: fn(u16) -> i32) -> UdpSocket {
    let least = (0..sockets.len()).min_by_key(|&index| rank(sockets[index].address.port()));
    sockets.remove(least.expect("the spares were bound")).socket
}
