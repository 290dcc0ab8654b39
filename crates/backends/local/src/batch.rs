//! Moves several packets to or from the kernel with one system call.

use std::{
    io::{self, IoSliceMut},
    net::{SocketAddr, UdpSocket},
    os::fd::{AsRawFd, RawFd},
};

use bytes::BytesMut;
use quinn_udp::{BATCH_SIZE, RecvMeta, Transmit, UdpSocketState};
use rumormill_net::MAX_PACKET_BYTES;

const FULL_PACKET_BYTES: usize = MAX_PACKET_BYTES as usize;

/// The number of datagrams that one call reads.
pub(crate) const SLOTS: usize = if BATCH_SIZE < 16 { BATCH_SIZE } else { 16 };
/// The room for one datagram. With receive offload, a datagram is a whole train.
const SLOT_BYTES: usize = 1 << 16;

/// The maximum number of packets in a train. They must fit into a UDP datagram of 64 kB.
const GSO_SEGMENTS_MAX: usize = 48;

/// The bit that marks the long header of QUIC's handshake packets (RFC 9000, section 17.2).
const LONG_HEADER: u8 = 0x80;

/// The socket of a node, with offloads switched on.
pub(crate) struct NodeSocket {
    pub(crate) socket: UdpSocket,
    pub(crate) address: SocketAddr,
    offloads: UdpSocketState,
}

impl NodeSocket {
    pub(crate) fn new(socket: UdpSocket) -> io::Result<Self> {
        let offloads = UdpSocketState::new((&socket).into())?;
        let address = socket.local_addr()?;
        // A network card would merge packets that no node has counted as a train. The kernel would then count their drops as one.
        #[cfg(target_os = "linux")]
        if !address.ip().is_loopback() && offloads.gro_segments() > 1 {
            nix::sys::socket::setsockopt(&socket, nix::sys::socket::sockopt::UdpGroSegment, &false)?;
        }
        Ok(Self { socket, address, offloads })
    }

    /// The maximum length of a train to this address.
    ///
    /// Only the loopback interface gets trains. It counts each one as one packet, whereas network cards differ.
    fn gso_segment_limit(&self, destination: SocketAddr) -> usize {
        let stays_on_host = destination.ip().is_loopback() || destination.ip() == self.address.ip();
        if stays_on_host { self.offloads.max_gso_segments().min(GSO_SEGMENTS_MAX) } else { 1 }
    }
}

impl AsRawFd for NodeSocket {
    fn as_raw_fd(&self) -> RawFd {
        self.socket.as_raw_fd()
    }
}

/// The buffers into which all nodes of a shard read.
pub(crate) struct Inbox {
    bytes: Box<[u8]>,
    datagrams: [RecvMeta; SLOTS],
    filled: usize,
}

impl Inbox {
    pub(crate) fn new() -> Self {
        Self { bytes: vec![0; SLOTS * SLOT_BYTES].into(), datagrams: [RecvMeta::default(); SLOTS], filled: 0 }
    }

    /// Replaces the content with the datagrams that wait in a socket. Returns whether more may wait.
    pub(crate) fn fill(&mut self, from: &NodeSocket) -> bool {
        let mut slots = self.bytes.chunks_exact_mut(SLOT_BYTES);
        let mut buffers: [IoSliceMut<'_>; SLOTS] =
            std::array::from_fn(|_| IoSliceMut::new(slots.next().unwrap_or_default()));
        self.filled =
            from.offloads.recv((&from.socket).into(), &mut buffers, &mut self.datagrams).unwrap_or(0);
        self.filled == SLOTS
    }

    /// Passes on the packets that wait in a socket, with at most `batches_max` calls.
    pub(crate) fn read(
        &mut self,
        from: &NodeSocket,
        batches_max: usize,
        mut deliver: impl FnMut(SocketAddr, BytesMut),
    ) {
        for _ in 0..batches_max {
            let has_more = self.fill(from);
            self.for_each_packet(&mut deliver);
            if !has_more {
                return;
            }
        }
    }

    /// Passes on each packet with the address of its sender.
    pub(crate) fn for_each_packet(&self, mut deliver: impl FnMut(SocketAddr, BytesMut)) {
        for (datagram, slot) in self.datagrams[..self.filled].iter().zip(self.bytes.chunks_exact(SLOT_BYTES))
        {
            let mut gso_batch = BytesMut::from(&slot[..datagram.len]);
            while datagram.stride > 0 && gso_batch.len() > datagram.stride {
                deliver(datagram.addr, gso_batch.split_to(datagram.stride));
            }
            deliver(datagram.addr, gso_batch);
        }
    }
}

/// Consecutive packets of one node to one address, which cross the kernel together (segmentation offload).
/// All but the last one are full.
#[derive(Default)]
pub(crate) struct GsoBatch {
    destination: Option<SocketAddr>,
    bytes: Vec<u8>,
    packets: usize,
}

/// The kernel's answer to a train.
pub(crate) enum SendOutcome {
    /// It took all packets. It does not count `offloaded_packets` of them, nor their headers.
    Accepted { offloaded_packets: u64 },
    /// It refused all packets.
    Refused { destination: SocketAddr, packet_bytes: Vec<usize> },
}

impl GsoBatch {
    pub(crate) const fn packets(&self) -> usize {
        self.packets
    }

    pub(crate) const fn payload_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Whether a packet to this address can follow the present ones.
    /// The answer to a long foreign datagram can be too long for that.
    pub(crate) fn has_room(&self, socket: &NodeSocket, destination: SocketAddr, packet: &[u8]) -> bool {
        // Handshakes gain nothing from trains. Without them, the kernel counts each packet of a quiet cluster.
        self.destination == Some(destination)
            && packet.len() <= FULL_PACKET_BYTES
            && self.bytes.len() == self.packets * FULL_PACKET_BYTES
            && self.bytes.first().is_some_and(|first| first & LONG_HEADER == 0)
            && self.packets < socket.gso_segment_limit(destination)
    }

    /// Adds a packet. The train must be empty or [have room](Self::has_room).
    pub(crate) fn push(&mut self, destination: SocketAddr, packet: &[u8]) {
        self.packets += 1;
        self.destination = Some(destination);
        self.bytes.extend_from_slice(packet);
    }

    /// Gives the packets to the kernel. Returns `None` if there were none.
    pub(crate) fn send_batch(&mut self, from: &NodeSocket) -> Option<SendOutcome> {
        let destination = self.destination.take()?;
        let is_single = std::mem::take(&mut self.packets) == 1;
        let packets = self.bytes.chunks(if is_single { usize::MAX } else { FULL_PACKET_BYTES });
        let outcome = if is_single {
            from.socket.send_to(&self.bytes, destination).map(drop)
        } else {
            let segment_size = Some(FULL_PACKET_BYTES);
            let transmit =
                Transmit { destination, ecn: None, contents: &self.bytes, segment_size, src_ip: None };
            from.offloads.try_send((&from.socket).into(), &transmit)
        };
        let departure = match outcome {
            Ok(()) => SendOutcome::Accepted { offloaded_packets: packets.len() as u64 - 1 },
            Err(_) => SendOutcome::Refused { destination, packet_bytes: packets.map(<[u8]>::len).collect() },
        };
        self.bytes.clear();
        Some(departure)
    }
}

#[cfg(test)]
mod tests {
    use std::{net::Ipv4Addr, time::Duration};

    use super::*;

    fn socket() -> NodeSocket {
        NodeSocket::new(UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port"))
            .expect("a UDP socket")
    }

    /// Sends full, short and too long packets. Returns them.
    fn send_packets(sender: &NodeSocket, destination: SocketAddr) -> Vec<Vec<u8>> {
        let lengths =
            [FULL_PACKET_BYTES, FULL_PACKET_BYTES, 40, FULL_PACKET_BYTES, 2 * FULL_PACKET_BYTES, 40, 40];
        let packets: Vec<_> = (1..).zip(lengths).map(|(byte, length)| vec![byte; length]).collect();
        let mut gso_batch = GsoBatch::default();
        for packet in &packets {
            if !gso_batch.has_room(sender, destination, packet) {
                gso_batch.send_batch(sender);
            }
            gso_batch.push(destination, packet);
        }
        assert!(matches!(gso_batch.send_batch(sender), Some(SendOutcome::Accepted { .. })));
        packets
    }

    #[test]
    fn an_ordinary_socket_receives_a_train_as_single_packets() {
        let receiver = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
        receiver.set_read_timeout(Some(Duration::from_secs(60))).expect("a valid timeout");
        for packet in send_packets(&socket(), receiver.local_addr().expect("it is bound")) {
            let mut buffer = [0; 4_096];
            let length = receiver.recv(&mut buffer).expect("the packet arrives");
            assert_eq!(buffer[..length], packet);
        }
    }

    #[test]
    fn the_inbox_splits_a_train_into_its_packets() {
        let sender = socket();
        let receiver = socket();
        let sent = send_packets(&sender, receiver.address);
        let mut inbox = Inbox::new();
        let mut received = Vec::new();
        while received.len() < sent.len() {
            inbox.fill(&receiver);
            inbox.for_each_packet(|from, packet| {
                assert_eq!(from, sender.address);
                received.push(packet.to_vec());
            });
        }
        assert_eq!(received, sent);
    }
}
