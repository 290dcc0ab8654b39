use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use quinn_proto::{
    AckFrequencyConfig, ClientConfig, ConnectionId, ConnectionIdGenerator, EndpointConfig, IdleTimeout,
    NoneTokenStore, ServerConfig, TransportConfig, VarInt, crypto,
};
use rumormill_protocol::{LinkConfig, Purpose, stream};

/// Maximum UDP payload that is sent or accepted. It is the minimum that QUIC requires, so that no path MTU
/// discovery is needed.
pub const MAX_PACKET_BYTES: u16 = 1_200;

/// Maximum size of waiting datagrams per connection and direction. The oldest are dropped first.
pub(crate) const DATAGRAM_BUFFER_BYTES: usize = 16 * 1024;
/// Maximum number of unread or unacknowledged bytes per stream.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
/// A connection has one long-lived stream per direction.
const STREAMS: u32 = 1;

/// The transport settings of all connections. All hosts of a process share them.
///
/// A connection without incoming packets is closed after `idle`. This must be longer than any pause of the
/// protocol, because there are no keep-alive packets. `ack_delay` is [`LinkConfig::ack_delay`].
///
/// # Panics
/// If `idle` is longer than 2⁶² ms.
pub fn transport(idle: Duration, ack_delay: Duration) -> Arc<TransportConfig> {
    let mut config = TransportConfig::default();
    config
        .max_concurrent_bidi_streams(VarInt::from_u32(0))
        .max_concurrent_uni_streams(VarInt::from_u32(STREAMS))
        .max_idle_timeout(Some(IdleTimeout::try_from(idle).expect("an idle time within 2^62 ms")))
        .stream_receive_window(VarInt::from_u32(STREAM_WINDOW_BYTES))
        .receive_window(VarInt::from_u32(STREAM_WINDOW_BYTES))
        .send_window(u64::from(STREAM_WINDOW_BYTES))
        .initial_mtu(MAX_PACKET_BYTES)
        .min_mtu(MAX_PACKET_BYTES)
        .mtu_discovery_config(None)
        .keep_alive_interval(None)
        .allow_spin(false)
        .datagram_receive_buffer_size(Some(DATAGRAM_BUFFER_BYTES))
        .datagram_send_buffer_size(DATAGRAM_BUFFER_BYTES)
        // Sends one UDP datagram per call, so that our packet counters agree with those of the kernel.
        .enable_segmentation_offload(false);
    if ack_delay != LinkConfig::DEFAULT_ACK_DELAY {
        // quinn has no setting for its own delay. So each end asks its peer, with the extension ACK_FREQUENCY.
        let mut request = AckFrequencyConfig::default();
        request.max_ack_delay(Some(ack_delay));
        config.ack_frequency_config(Some(request));
    }
    Arc::new(config)
}

/// The settings of an endpoint. `base` has the key for stateless resets.
pub(crate) fn endpoint(base: &EndpointConfig, seed: u64) -> Arc<EndpointConfig> {
    let mut config = base.clone();
    config
        .max_udp_payload_size(MAX_PACKET_BYTES)
        .expect("QUIC allows a payload size of 1200")
        .cid_generator(move || Box::new(SeededCidGenerator::new(seed)))
        .rng_seed(Some(endpoint_seed(seed)));
    Arc::new(config)
}

/// The settings for accepted connections. `base` has the cryptography.
pub(crate) fn server(mut base: ServerConfig, transport: Arc<TransportConfig>) -> Arc<ServerConfig> {
    base.transport_config(transport).migration(false);
    base.validation_token.sent(0);
    Arc::new(base)
}

/// The settings for dialled connections.
pub(crate) fn client(
    crypto: Arc<dyn crypto::ClientConfig>,
    transport: Arc<TransportConfig>,
    seed: u64,
) -> ClientConfig {
    let mut config = ClientConfig::new(crypto);
    let ids = SeededCidGenerator::new(stream(seed, Purpose::Network, None));
    config
        .transport_config(transport)
        .token_store(Arc::new(NoneTokenStore))
        .initial_dst_cid_provider(Arc::new(move || ids.next()));
    config
}

fn endpoint_seed(seed: u64) -> [u8; 32] {
    let mut bytes = [0; 32];
    for (index, word) in bytes.chunks_exact_mut(8).enumerate() {
        word.copy_from_slice(&stream(seed ^ (index as u64 + 1) << 56, Purpose::Network, None).to_le_bytes());
    }
    bytes
}

/// Creates connection IDs of 8 bytes from a seed, so that runs are repeatable.
struct SeededCidGenerator {
    seed: u64,
    generated_count: AtomicU64,
}

impl SeededCidGenerator {
    const BYTES: usize = 8;

    const fn new(seed: u64) -> Self {
        Self { seed, generated_count: AtomicU64::new(0) }
    }

    fn next(&self) -> ConnectionId {
        let draw = self.generated_count.fetch_add(1, Ordering::Relaxed);
        ConnectionId::new(&stream(self.seed.wrapping_add(draw), Purpose::Network, None).to_be_bytes())
    }
}

impl ConnectionIdGenerator for SeededCidGenerator {
    fn generate_cid(&mut self) -> ConnectionId {
        self.next()
    }

    fn cid_len(&self) -> usize {
        Self::BYTES
    }

    fn cid_lifetime(&self) -> Option<Duration> {
        None
    }
}
