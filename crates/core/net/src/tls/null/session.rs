//! The handshake state machine of the [null crypto provider](super), which mimics TLS message sizes in
//! simulations without encrypting anything.

use std::{any::Any, io::Cursor, sync::Arc};

use crate::{parse_server_name, server_name};
use quinn_proto::{
    ConnectError, ConnectionId, Side, TransportError, TransportErrorCode,
    crypto::{
        ClientConfig, ExportKeyingMaterialError, HeaderKey, KeyPair, Keys, PacketKey, ServerConfig, Session,
        UnsupportedVersion,
    },
    transport_parameters::TransportParameters,
};
use rumormill_protocol::NodeId;

use super::{flight::Flight, keys::Secret};

/// TLS alert for an out-of-sequence message.
const UNEXPECTED_MESSAGE: u8 = 10;
/// TLS alert for a certificate that doesn't match the dialed name.
const BAD_CERTIFICATE: u8 = 42;

/// A node's client and server crypto configuration.
pub(super) struct NullIdentity(pub(super) NodeId);

impl ClientConfig for NullIdentity {
    fn start_session(
        self: Arc<Self>,
        _: u32,
        server_name: &str,
        params: &TransportParameters,
    ) -> Result<Box<dyn Session>, ConnectError> {
        let dialed = parse_server_name(server_name);
        let dialed = dialed.ok_or_else(|| ConnectError::InvalidServerName(server_name.into()))?;
        Ok(Box::new(Handshake::dial(self.0, dialed, encode(params))))
    }
}

impl ServerConfig for NullIdentity {
    fn initial_keys(&self, _: u32, dst_cid: &ConnectionId) -> Result<Keys, UnsupportedVersion> {
        Ok(Secret::initial(dst_cid).keys(Side::Server))
    }

    /// Retries are not supported. None are sent, and received ones are rejected.
    fn retry_tag(&self, _: u32, _: &ConnectionId, _: &[u8]) -> [u8; 16] {
        [0; 16]
    }

    fn start_session(self: Arc<Self>, _: u32, params: &TransportParameters) -> Box<dyn Session> {
        Box::new(Handshake::accept(self.0, encode(params)))
    }
}

/// The cryptographic state of one end of a connection.
struct Handshake {
    side: Side,
    me: NodeId,
    /// The peer we expect, for outgoing connections.
    dialed_peer: Option<NodeId>,
    peer: Option<NodeId>,
    /// Our transport parameters, until they are sent.
    params: Vec<u8>,
    peer_params: Vec<u8>,
    /// The secret from which the current keys are derived.
    secret: Secret,
    /// The next part of the handshake that this end sends.
    next_to_send: Option<NextWrite>,
    /// The next flight expected from the peer, or `None` once the handshake is complete.
    awaited_flight: Option<Flight>,
    /// The bytes of `awaited_flight` received so far.
    received: Vec<u8>,
}

#[derive(Clone, Copy, Debug)]
enum NextWrite {
    ClientHello,
    /// The keys for handshake packets. A server also writes its ServerHello.
    HandshakeKeys,
    /// The keys for application data. This end also writes its certificate.
    ApplicationKeys,
}

impl Handshake {
    fn dial(me: NodeId, dialed: NodeId, params: Vec<u8>) -> Self {
        Self {
            side: Side::Client,
            me,
            dialed_peer: Some(dialed),
            peer: None,
            secret: Secret::handshake(&params),
            params,
            peer_params: Vec::new(),
            next_to_send: Some(NextWrite::ClientHello),
            awaited_flight: Some(Flight::ServerHello),
            received: Vec::new(),
        }
    }

    fn accept(me: NodeId, params: Vec<u8>) -> Self {
        Self {
            side: Side::Server,
            me,
            dialed_peer: None,
            peer: None,
            secret: Secret::default(),
            params,
            peer_params: Vec::new(),
            next_to_send: None,
            awaited_flight: Some(Flight::ClientHello),
            received: Vec::new(),
        }
    }

    /// Rejects any peer but the one we dialed. The reason goes on the wire, so it must match rustls exactly.
    fn verify_peer(&self, peer: NodeId) -> Result<(), TransportError> {
        let Some(dialed) = self.dialed_peer.filter(|&dialed| dialed != peer) else { return Ok(()) };
        let reason = format!(
            "invalid peer certificate: certificate not valid for name {:?}; \
             certificate is only valid for DnsName({:?})",
            server_name(dialed),
            server_name(peer),
        );
        Err(alert(BAD_CERTIFICATE, reason))
    }
}

impl Session for Handshake {
    fn initial_keys(&self, dst_cid: &ConnectionId, side: Side) -> Keys {
        Secret::initial(dst_cid).keys(side)
    }

    /// Always `None`, because nothing is negotiated.
    fn handshake_data(&self) -> Option<Box<dyn Any>> {
        None
    }

    fn peer_identity(&self) -> Option<Box<dyn Any>> {
        self.peer.map(|peer| -> Box<dyn Any> { Box::new(peer) })
    }

    fn early_crypto(&self) -> Option<(Box<dyn HeaderKey>, Box<dyn PacketKey>)> {
        None
    }

    fn early_data_accepted(&self) -> Option<bool> {
        self.side.is_client().then_some(false)
    }

    fn is_handshaking(&self) -> bool {
        self.awaited_flight.is_some()
    }

    fn read_handshake(&mut self, buf: &[u8]) -> Result<bool, TransportError> {
        let Some(awaited) = self.awaited_flight else {
            return Err(alert(UNEXPECTED_MESSAGE, "the handshake is complete".into()));
        };

        self.received.extend_from_slice(buf);
        let Some(content) = awaited.read(&self.received) else { return Ok(false) };

        // Like TLS, reject a bad certificate without waiting for the rest of the flight.
        if awaited == Flight::ServerAuth {
            self.verify_peer(content.node)?;
        }
        if content.missing > 0 {
            return Ok(false);
        }

        (self.next_to_send, self.awaited_flight) = match awaited {
            Flight::ClientHello => {
                self.secret = Secret::handshake(content.params);
                self.peer_params = content.params.to_vec();
                (Some(NextWrite::HandshakeKeys), Some(Flight::ClientAuth))
            }
            Flight::ServerHello => (Some(NextWrite::HandshakeKeys), Some(Flight::ServerAuth)),
            Flight::ServerAuth => {
                self.peer_params = content.params.to_vec();
                self.peer = Some(content.node);
                (Some(NextWrite::ApplicationKeys), None)
            }
            Flight::ClientAuth => {
                self.peer = Some(content.node);
                (None, None)
            }
        };

        self.received = Vec::new();
        Ok(false)
    }

    fn transport_parameters(&self) -> Result<Option<TransportParameters>, TransportError> {
        if self.peer_params.is_empty() {
            return Ok(None);
        }
        Ok(Some(TransportParameters::read(self.side, &mut Cursor::new(&self.peer_params))?))
    }

    fn write_handshake(&mut self, buf: &mut Vec<u8>) -> Option<Keys> {
        match (self.next_to_send.take()?, self.side) {
            (NextWrite::ClientHello, _) => {
                Flight::ClientHello.write(self.me, &self.params, buf);
                self.params = Vec::new();
                return None;
            }
            (NextWrite::HandshakeKeys, Side::Client) => {}
            (NextWrite::HandshakeKeys, Side::Server) => {
                Flight::ServerHello.write(self.me, &[], buf);
                self.next_to_send = Some(NextWrite::ApplicationKeys);
            }
            (NextWrite::ApplicationKeys, Side::Client) => Flight::ClientAuth.write(self.me, &[], buf),
            (NextWrite::ApplicationKeys, Side::Server) => {
                Flight::ServerAuth.write(self.me, &self.params, buf);
                self.params = Vec::new();
            }
        }

        self.secret = self.secret.next();
        Some(self.secret.keys(self.side))
    }

    fn next_1rtt_keys(&mut self) -> Option<KeyPair<Box<dyn PacketKey>>> {
        self.secret = self.secret.next();
        Some(self.secret.packet_keys(self.side))
    }

    fn is_valid_retry(&self, _: &ConnectionId, _: &[u8], _: &[u8]) -> bool {
        false
    }

    fn export_keying_material(
        &self,
        _: &mut [u8],
        _: &[u8],
        _: &[u8],
    ) -> Result<(), ExportKeyingMaterialError> {
        Err(ExportKeyingMaterialError)
    }
}

fn alert(code: u8, reason: String) -> TransportError {
    TransportError { code: TransportErrorCode::crypto(code), frame: None, reason }
}

fn encode(params: &TransportParameters) -> Vec<u8> {
    let mut bytes = Vec::new();
    params.write(&mut bytes);
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn session_state_is_small() {
        // Apart from the peer's parameters, all heap memory is freed after the handshake.
        assert!(size_of::<Handshake>() <= 192, "{} bytes", size_of::<Handshake>());
    }

    #[test]
    fn data_after_the_handshake_is_an_error() {
        let mut session = Handshake::accept(NodeId(1), Vec::new());
        session.awaited_flight = None;
        let error = session.read_handshake(&[0]).expect_err("the handshake is complete");
        assert_eq!(error.code, TransportErrorCode::crypto(UNEXPECTED_MESSAGE));
    }
}
