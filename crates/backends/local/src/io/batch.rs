//! Batched UDP I/O using `recvmmsg` and generic segmentation and receive offload (GSO and GRO).

use std::{
    io::{self, IoSliceMut},
    net::{SocketAddr, UdpSocket},
    os::fd::{AsRawFd, RawFd},
};

use bytes::BytesMut;
use quinn_udp::{BATCH_SIZE, RecvMeta, Transmit, UdpSocketState};
use rumormill_net::MAX_PACKET_BYTES;
use smart_default::SmartDefault;

const FULL_PACKET_BYTES: usize = MAX_PACKET_BYTES as usize;

/// The number of datagrams that one call reads.
pub(crate) const RECEIVE_BATCH_SIZE: usize = if BATCH_SIZE < 16 { BATCH_SIZE } else { 16 };
/// Buffer size per datagram. With GRO, one datagram holds a whole GSO batch.
const SLOT_BYTES: usize = 1 << 16;

/// A batch must fit in a 64 kB UDP datagram.
const MAX_GSO_SEGMENTS: usize = 48;

/// The bit that marks the long header of QUIC's handshake packets (RFC 9000, section 17.2).
const LONG_HEADER: u8 = 0x80;

/// A node's socket, with offloads enabled.
pub(crate) struct NodeSocket {
    pub(crate) socket: UdpSocket,
    pub(crate) address: SocketAddr,
    offloads: UdpSocketState,
}

impl NodeSocket {
    pub(crate) fn new(socket: UdpSocket) -> io::Result<Self> {
        let offloads = UdpSocketState::new((&socket).into())?;
        let address = socket.local_addr()?;

        // With GRO, a NIC would coalesce packets that were sent separately, and the kernel would count
        // dropping them as a single drop.
        #[cfg(target_os = "linux")]
        if !address.ip().is_loopback() && offloads.gro_segments() > 1 {
            nix::sys::socket::setsockopt(&socket, nix::sys::socket::sockopt::UdpGroSegment, &false)?;
        }
        Ok(Self { socket, address, offloads })
    }

    /// Tries the receive call, whose failure during a run would look like packet loss.
    pub(crate) fn check_receive(&self) -> io::Result<()> {
        // On macOS, a read into an empty buffer succeeds without a sender, which makes quinn-udp panic.
        let mut byte = [0];
        let mut buffers = [IoSliceMut::new(&mut byte)];
        match self.offloads.recv((&self.socket).into(), &mut buffers, &mut [RecvMeta::default()]) {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
            _ => Ok(()),
        }
    }

    /// Returns the maximum number of packets per batch to `destination`.
    ///
    /// GSO is only used on loopback, which reliably counts a batch as one packet. NICs vary.
    fn gso_segment_limit(&self, destination: SocketAddr) -> usize {
        let stays_on_host = destination.ip().is_loopback() || destination.ip() == self.address.ip();
        if stays_on_host { self.offloads.max_gso_segments().min(MAX_GSO_SEGMENTS) } else { 1 }
    }
}

impl AsRawFd for NodeSocket {
    fn as_raw_fd(&self) -> RawFd {
        self.socket.as_raw_fd()
    }
}

/// Receive buffers shared by all nodes of a shard.
#[derive(SmartDefault)]
pub(crate) struct ReceiveBuffers {
    #[default(vec![0; RECEIVE_BATCH_SIZE * SLOT_BYTES].into())]
    bytes: Box<[u8]>,
    #[default([RecvMeta::default(); RECEIVE_BATCH_SIZE])]
    datagrams: [RecvMeta; RECEIVE_BATCH_SIZE],
    filled: usize,
}

impl ReceiveBuffers {
    /// Replaces the contents with datagrams read from the socket. Returns whether more may be queued.
    pub(crate) fn fill(&mut self, from: &NodeSocket) -> bool {
        let mut slots = self.bytes.as_chunks_mut::<SLOT_BYTES>().0.iter_mut();
        let mut buffers: [IoSliceMut<'_>; RECEIVE_BATCH_SIZE] =
            std::array::from_fn(|_| IoSliceMut::new(slots.next().map_or(&mut [], |slot| slot)));
        self.filled =
            from.offloads.recv((&from.socket).into(), &mut buffers, &mut self.datagrams).unwrap_or(0);
        self.filled == RECEIVE_BATCH_SIZE
    }

    /// Delivers the socket's queued packets, using at most `batches_max` system calls.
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

    /// Calls `deliver` with each packet and its source address.
    pub(crate) fn for_each_packet(&self, mut deliver: impl FnMut(SocketAddr, BytesMut)) {
        for (datagram, slot) in
            self.datagrams[..self.filled].iter().zip(self.bytes.as_chunks::<SLOT_BYTES>().0)
        {
            let mut gso_batch = BytesMut::from(&slot[..datagram.len]);
            while datagram.stride > 0 && gso_batch.len() > datagram.stride {
                deliver(datagram.addr, gso_batch.split_to(datagram.stride));
            }
            deliver(datagram.addr, gso_batch);
        }
    }
}

/// Consecutive packets to one address, sent with a single system call. All but the last are full-sized.
#[derive(Default)]
pub(crate) struct GsoBatch {
    destination: Option<SocketAddr>,
    bytes: Vec<u8>,
    packets: usize,
}

/// The result of sending a [`GsoBatch`].
pub(crate) enum SendOutcome {
    /// All packets were sent. The kernel's counters miss `offloaded_packets` of them and their headers.
    Accepted { offloaded_packets: u64 },
    /// No packet was sent.
    Refused { destination: SocketAddr, packet_bytes: Vec<usize> },
}

impl GsoBatch {
    pub(crate) const fn packets(&self) -> usize {
        self.packets
    }

    pub(crate) const fn payload_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Whether `packet` can be appended. A response to an oversized datagram from outside the cluster may be
    /// too long.
    pub(crate) fn has_room(&self, socket: &NodeSocket, destination: SocketAddr, packet: &[u8]) -> bool {
        // Handshakes gain nothing from GSO, and excluding them keeps the kernel's packet count exact for an
        // idle cluster.
        self.destination == Some(destination)
            && packet.len() <= FULL_PACKET_BYTES
            && self.bytes.len() == self.packets * FULL_PACKET_BYTES
            && self.bytes.first().is_some_and(|first| first & LONG_HEADER == 0)
            && self.packets < socket.gso_segment_limit(destination)
    }

    /// Appends a packet. The batch must be empty or [have room](Self::has_room).
    pub(crate) fn push(&mut self, destination: SocketAddr, packet: &[u8]) {
        self.packets += 1;
        self.destination = Some(destination);
        self.bytes.extend_from_slice(packet);
    }

    /// Sends and clears the batch. Returns `None` if it was empty.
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

        let send_outcome = match outcome {
            Ok(()) => SendOutcome::Accepted { offloaded_packets: packets.len() as u64 - 1 },
            Err(_) => SendOutcome::Refused { destination, packet_bytes: packets.map(<[u8]>::len).collect() },
        };
        self.bytes.clear();
        Some(send_outcome)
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

    /// Sends and returns a mix of full, short and oversized packets.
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
    fn an_ordinary_socket_receives_a_gso_batch_as_single_packets() {
        let receiver = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
        receiver.set_read_timeout(Some(Duration::from_secs(60))).expect("a valid timeout");
        for packet in send_packets(&socket(), receiver.local_addr().expect("socket should be bound")) {
            let mut buffer = [0; 4_096];
            let length = receiver.recv(&mut buffer).expect("the packet arrives");
            assert_eq!(buffer[..length], packet);
        }
    }

    #[test]
    fn the_inbox_splits_a_gso_batch_into_packets() {
        let sender = socket();
        let receiver = socket();
        let sent = send_packets(&sender, receiver.address);

        let mut inbox = ReceiveBuffers::default();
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
