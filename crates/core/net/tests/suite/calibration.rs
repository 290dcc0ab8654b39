//! Compares handshakes of the simulator's non-encrypting (null) crypto provider with TLS handshakes, without
//! involving QUIC.

use std::{collections::VecDeque, io::Cursor};

use quinn_proto::{
    Side, TransportError,
    crypto::{Keys, Session},
    transport_parameters::TransportParameters,
};
use rumormill_net::{Credentials, server_name, tls::null, tls::real::Authority};
use rumormill_protocol::NodeId;

/// QUIC version 1.
const VERSION: u32 = 1;

/// Everything that QUIC can observe about a handshake.
#[derive(Debug, PartialEq, Eq)]
struct Transcript {
    steps: Vec<Step>,
    /// Number of bytes that the client and the server read.
    read: [usize; 2],
    end: Result<(), TransportError>,
}

/// The result of one `write_handshake` call.
#[derive(Debug, PartialEq, Eq)]
struct Step {
    side: Side,
    bytes: usize,
    keys: Option<KeySizes>,
    handshaking: bool,
    peer_params: Option<TransportParameters>,
    knows_peer: bool,
}

#[derive(Debug, PartialEq, Eq)]
struct KeySizes {
    tag: usize,
    sample: usize,
    confidentiality_limit: u64,
    integrity_limit: u64,
}

struct Peers {
    dialer: Credentials,
    name: String,
    acceptor: Credentials,
    /// Transport parameters of the client and the server.
    params: [TransportParameters; 2],
}

impl Peers {
    /// Runs a handshake whose flights are split into pieces of at most `piece` bytes.
    fn handshake(&self, piece: usize) -> Transcript {
        let client = self.dialer.client.clone().start_session(VERSION, &self.name, &self.params[0]);
        let server = self.acceptor.server.crypto.clone().start_session(VERSION, &self.params[1]);
        let mut ends = [client.expect("a valid name"), server];
        let mut transcript = Transcript { steps: Vec::new(), read: [0; 2], end: Ok(()) };
        let mut pieces = VecDeque::new();
        write_all(&mut ends, 0, piece, &mut pieces, &mut transcript.steps);

        while let Some((to, bytes)) = pieces.pop_front() {
            transcript.read[to] += bytes.len();
            if let Err(error) = ends[to].read_handshake(&bytes) {
                transcript.end = Err(error);
                break;
            }
            write_all(&mut ends, to, piece, &mut pieces, &mut transcript.steps);
        }

        transcript
    }
}

/// Drains one side's output, as QUIC does after each input.
fn write_all(
    ends: &mut [Box<dyn Session>; 2],
    from: usize,
    piece: usize,
    pieces: &mut VecDeque<(usize, Vec<u8>)>,
    steps: &mut Vec<Step>,
) {
    let end = &mut ends[from];
    loop {
        let mut flight = Vec::new();
        let keys = end.write_handshake(&mut flight);
        if flight.is_empty() && keys.is_none() {
            return;
        }

        steps.push(Step {
            side: [Side::Client, Side::Server][from],
            bytes: flight.len(),
            keys: keys.map(|keys| KeySizes::from_keys(&keys)),
            handshaking: end.is_handshaking(),
            peer_params: end.transport_parameters().expect("well-formed parameters"),
            knows_peer: end.peer_identity().is_some(),
        });
        pieces.extend(flight.chunks(piece).map(|bytes| (1 - from, bytes.to_vec())));
    }
}

impl Transcript {
    /// Sizes of the flights in order.
    fn flights(&self) -> Vec<usize> {
        self.steps.iter().map(|step| step.bytes).filter(|&bytes| bytes > 0).collect()
    }
}

impl KeySizes {
    fn from_keys(keys: &Keys) -> Self {
        Self {
            tag: keys.packet.local.tag_len(),
            sample: keys.header.local.sample_size(),
            confidentiality_limit: keys.packet.local.confidentiality_limit(),
            integrity_limit: keys.packet.local.integrity_limit(),
        }
    }
}

/// Creates transport parameters. Their length depends on the idle timeout and the connection ID.
fn params(idle_ms: u32, id: &[u8]) -> TransportParameters {
    let idle = match idle_ms {
        0..64 => vec![idle_ms as u8],
        64..16_384 => (0x4000 | idle_ms as u16).to_be_bytes().to_vec(),
        _ => (0x8000_0000 | idle_ms).to_be_bytes().to_vec(),
    };

    let mut bytes = vec![0x01, idle.len() as u8];
    bytes.extend(idle);
    bytes.extend([0x0f, id.len() as u8]);
    bytes.extend(id);
    TransportParameters::read(Side::Client, &mut Cursor::new(bytes)).expect("well-formed parameters")
}

/// The same pair of peers, with real and with null credentials.
fn both(authority: &Authority, dialer: NodeId, dialed: NodeId, acceptor: NodeId) -> [Peers; 2] {
    let real = |node| authority.credentials(node).expect("key generation succeeds");
    let params = [params(30_000, &[1; 8]), params(30_000, &[2; 8])];
    [[real(dialer), real(acceptor)], [null::credentials(dialer), null::credentials(acceptor)]]
        .map(|[dialer, acceptor]| Peers { dialer, name: server_name(dialed), acceptor, params })
}

fn authority() -> Authority {
    Authority::new().expect("key generation succeeds")
}

#[test]
fn flights_have_the_same_size_as_with_tls() {
    let authority = authority();
    // Cover IDs of one to ten digits, plus enough certificates that random serial numbers would make some of
    // them shorter.
    let nodes = [1, 9, 31_415, 1_234_567, u32::MAX].into_iter().chain(100..356);
    for (node, peer) in nodes.zip((0..7).cycle()) {
        let [real, null] = both(&authority, NodeId(node), NodeId(peer + 10), NodeId(peer + 10));
        let [real, null] = [real, null].map(|ends| ends.handshake(usize::MAX));
        assert_eq!(null.flights(), real.flights(), "null vs. TLS flight sizes for node {node}");
        assert_eq!(null, real, "node {node}");
    }
}

#[test]
fn null_crypto_matches_tls_with_longer_transport_parameters() {
    let authority = authority();
    let variants = [params(5, &[]), params(900, &[1; 8]), params(30_000, &[2; 20])];
    let mut sizes = Vec::new();

    for ours in variants {
        for theirs in variants {
            let mut ends = both(&authority, NodeId(1), NodeId(2), NodeId(2));
            for ends in &mut ends {
                ends.params = [ours, theirs];
            }
            let [real, null] = ends.map(|ends| ends.handshake(usize::MAX));
            assert_eq!(null, real);
            sizes.push(real.read);
        }
    }

    sizes.sort_unstable();
    sizes.dedup();
    assert_eq!(sizes.len(), 9, "the variants differ in length");
}

#[test]
fn flights_can_arrive_in_pieces() {
    let ends = both(&authority(), NodeId(1), NodeId(2), NodeId(2));
    for piece in [1, 2, 89, 90, 91, 500] {
        let [real, null] = ends.each_ref().map(|ends| ends.handshake(piece));
        assert_eq!(null, real);
        assert_eq!(null.end, Ok(()));
    }
}

#[test]
fn null_crypto_rejects_wrong_peer_exactly_like_tls() {
    let ends = both(&authority(), NodeId(1), NodeId(2), NodeId(3));
    for piece in [1, 7, usize::MAX] {
        let [real, null] = ends.each_ref().map(|ends| ends.handshake(piece));
        assert!(real.end.is_err());
        assert_eq!(null, real);
    }
}
