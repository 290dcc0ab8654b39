use std::net::{IpAddr, SocketAddr, UdpSocket};

use rumormill_harness::ClusterError;

use crate::socket::{Binder, Buffers};

/// Bound sockets for nodes that do not exist yet. So all nodes can learn the addresses of the others before
/// they start.
pub struct BoundSockets {
    pub(crate) sockets: Vec<UdpSocket>,
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) buffers: Buffers,
}

impl BoundSockets {
    /// Binds a socket for each node to its own port at an address of this host. If a loopback address of IPv4
    /// has no free port, the next addresses are used as well.
    ///
    /// # Errors
    /// If the operating system refuses a socket.
    pub fn bind(nodes: usize, address: IpAddr) -> Result<Self, ClusterError> {
        let mut bound =
            Self { sockets: Vec::new(), addresses: Vec::new(), buffers: Buffers { receive: 0, send: 0 } };
        let mut binder = Binder::new(address);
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

    /// The addresses of the nodes.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }
}
