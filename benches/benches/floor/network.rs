//! Minimal nodes, consisting of a socket and per-link keys.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};

use ring::aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey, quic};
use rumormill_net::MAX_PACKET_BYTES;
use rumormill_protocol::mix;
use socket2::SockRef;

/// Maximum links per node.
pub(crate) const LINKS: usize = 8;

const RECEIVE_BUFFER_BYTES: usize = 1 << 20;

/// The plaintext header: the link's index at the receiver, then the packet kind.
const HEADER_BYTES: usize = 2;

#[derive(Clone, Copy)]
pub(crate) enum Packet {
    Ping,
    Ack,
    /// An ACK-only QUIC packet.
    QuicAck,
    /// A write of 1 kB.
    Write,
}

impl Packet {
    const ALL: [Self; 4] = [Self::Ping, Self::Ack, Self::QuicAck, Self::Write];

    /// The UDP payload size of the equivalent rumormill packet.
    const fn bytes(self) -> usize {
        match self {
            Self::Ping => 33,
            Self::Ack => 36,
            Self::QuicAck => 31,
            Self::Write => 1_070,
        }
    }
}

pub(crate) type Buffer = [u8; MAX_PACKET_BYTES as usize];

pub(crate) struct Network {
    pub(crate) nodes: Vec<Node>,
}

pub(crate) struct Node {
    pub(crate) socket: UdpSocket,
    pub(crate) links: Vec<Link>,
}

pub(crate) struct Link {
    peer: SocketAddr,
    index_at_peer: u8,
    sending: Keys,
    receiving: Keys,
}

/// The keys of one direction, as in QUIC.
struct Keys {
    packet: LessSafeKey,
    header: quic::HeaderProtectionKey,
}

impl Network {
    /// A random tree.
    pub(crate) fn tree(nodes: usize) -> Self {
        let mut network = Self::unlinked(nodes);
        let mut draws = (0..).map(|draw| mix(draw) as usize);
        for child in 1..nodes {
            let mut parents = draws.by_ref().map(|draw| draw % child);
            let parent = parents.find(|&parent| network.nodes[parent].links.len() < LINKS);
            network.link(parent.expect("a leaf has room"), child);
        }
        network
    }

    /// Overlaid rings that give every node exactly [`LINKS`] neighbors.
    pub(crate) fn rings(nodes: usize) -> Self {
        let mut network = Self::unlinked(nodes);
        for ring in 0..LINKS / 2 {
            for node in 0..nodes {
                network.link(node, (node + 1 + ring * 1_237) % nodes);
            }
        }
        network
    }

    fn unlinked(nodes: usize) -> Self {
        let node = |_| {
            let socket =
                UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("ulimit -n allows a socket for each node");
            SockRef::from(&socket)
                .set_recv_buffer_size(RECEIVE_BUFFER_BYTES)
                .expect("Linux limits the size silently");
            Node { socket, links: Vec::new() }
        };
        Self { nodes: (0..nodes).map(node).collect() }
    }

    fn link(&mut self, first: usize, second: usize) {
        let end = |from: usize, to: usize| Link {
            peer: self.nodes[to].socket.local_addr().expect("the socket is bound"),
            index_at_peer: self.nodes[to].links.len() as u8,
            sending: Keys::new(from, to),
            receiving: Keys::new(to, from),
        };
        let ends = [(first, end(first, second)), (second, end(second, first))];
        for (node, link) in ends {
            self.nodes[node].links.push(link);
        }
    }
}

impl Node {
    pub(crate) fn send(&self, link: usize, packet: Packet, buffer: &mut Buffer) {
        let Link { peer, index_at_peer, sending, .. } = &self.links[link];
        let bytes = &mut buffer[..packet.bytes()];
        let (header, rest) = bytes.split_at_mut(HEADER_BYTES);
        header.copy_from_slice(&[*index_at_peer, packet as u8]);

        let (body, tag) = rest.split_at_mut(rest.len() - AES_128_GCM.tag_len());
        let sealed = sending.packet.seal_in_place_separate_tag(nonce(), Aad::from(header), body);
        tag.copy_from_slice(sealed.expect("the packet is short").as_ref());
        sending.mask_header(rest);

        self.socket.send_to(bytes, peer).expect("loopback takes the packet");
    }

    /// Reads a packet, which must already be queued, and returns it with its link index.
    pub(crate) fn receive(&self, buffer: &mut Buffer) -> (Packet, usize) {
        let (length, _) = self.socket.recv_from(buffer).expect("a packet waits");
        let (header, rest) = buffer[..length].split_at_mut(HEADER_BYTES);
        let link = usize::from(header[0]);
        let keys = &self.links[link].receiving;
        keys.mask_header(rest);
        keys.packet.open_in_place(nonce(), Aad::from(&header), rest).expect("the peer has the same key");
        (Packet::ALL[usize::from(header[1])], link)
    }
}

impl Keys {
    fn new(from: usize, to: usize) -> Self {
        let secret = (u128::from(mix(from as u64)) << 64 | to as u128).to_le_bytes();
        Self {
            packet: LessSafeKey::new(UnboundKey::new(&AES_128_GCM, &secret).expect("the key has 16 bytes")),
            header: quic::HeaderProtectionKey::new(&quic::AES_128, &secret).expect("the key has 16 bytes"),
        }
    }

    /// Does the work of QUIC's header protection.
    fn mask_header(&self, ciphertext: &[u8]) {
        std::hint::black_box(
            self.header.new_mask(&ciphertext[..quic::AES_128.sample_len()]).expect("a full sample"),
        );
    }
}

/// Reusing the nonce is harmless because the packets contain no secrets.
fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; 12])
}
