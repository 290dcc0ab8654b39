//! QUIC transport and endpoint configuration.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use quinn_proto::{
    AckFrequencyConfig, ClientConfig, ConnectionId, ConnectionIdGenerator, EndpointConfig, IdleTimeout,
    NoneTokenStore, RandomConnectionIdGenerator, ServerConfig, TransportConfig, VarInt, crypto,
};
use rumormill_protocol::{PoolConfig, RandomStream, derive_seed};

/// The largest UDP payload we send or accept. Sticking to QUIC's minimum avoids path MTU discovery.
pub const MAX_PACKET_BYTES: u16 = 1_200;

/// Datagram buffer size per connection and direction. The oldest datagrams are dropped on overflow.
pub(crate) const DATAGRAM_BUFFER_BYTES: usize = 16 * 1024;
/// Maximum number of unread or unacknowledged bytes per stream.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
/// A connection has one long-lived stream per direction.
const STREAMS: u32 = 1;

/// Builds the transport configuration shared by all nodes in a process.
///
/// Keep-alives are disabled, so the `idle` timeout must exceed the longest gap in the protocol's traffic.
///
/// # Panics
/// If `idle` is longer than 2⁶² ms.
pub fn transport(idle: Duration, links: &PoolConfig) -> Arc<TransportConfig> {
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
        .initial_rtt(links.initial_rtt)
        .allow_spin(false)
        .datagram_receive_buffer_size(Some(DATAGRAM_BUFFER_BYTES))
        .datagram_send_buffer_size(DATAGRAM_BUFFER_BYTES)
        // Send one UDP datagram per call so that our packet counts match the kernel's.
        .enable_segmentation_offload(false);

    if links.ack_delay != PoolConfig::DEFAULT_ACK_DELAY {
        // quinn can't configure its own ACK delay, so each side sets its peer's with `ACK_FREQUENCY`.
        let mut request = AckFrequencyConfig::default();
        request.max_ack_delay(Some(links.ack_delay));
        config.ack_frequency_config(Some(request));
    }

    Arc::new(config)
}

/// Configures an endpoint, taking the stateless reset key from `base`. Without a seed, its randomness comes
/// from the operating system.
pub(crate) fn endpoint(base: &EndpointConfig, seed: Option<u64>) -> Arc<EndpointConfig> {
    let mut config = base.clone();
    config
        .max_udp_payload_size(MAX_PACKET_BYTES)
        .expect("QUIC allows a payload size of 1200")
        .cid_generator(move || match seed {
            Some(seed) => Box::new(SeededCidGenerator::new(seed)),
            None => Box::new(RandomConnectionIdGenerator::new(SeededCidGenerator::BYTES)),
        })
        .rng_seed(seed.map(endpoint_seed));
    Arc::new(config)
}

/// Configures incoming connections, taking the crypto settings from `base`.
pub(crate) fn server(mut base: ServerConfig, transport: Arc<TransportConfig>) -> Arc<ServerConfig> {
    base.transport_config(transport).migration(false);
    base.validation_token.sent(0);
    Arc::new(base)
}

/// Configures outgoing connections.
pub(crate) fn client(
    crypto: Arc<dyn crypto::ClientConfig>,
    transport: Arc<TransportConfig>,
    seed: Option<u64>,
) -> ClientConfig {
    let mut config = ClientConfig::new(crypto);
    config.transport_config(transport).token_store(Arc::new(NoneTokenStore));
    if let Some(seed) = seed {
        let ids = SeededCidGenerator::new(derive_seed(seed, RandomStream::Network, None));
        config.initial_dst_cid_provider(Arc::new(move || ids.next()));
    }
    config
}

fn endpoint_seed(seed: u64) -> [u8; 32] {
    let mut bytes = [0; 32];
    for (index, word) in bytes.as_chunks_mut().0.iter_mut().enumerate() {
        *word = derive_seed(seed ^ (index as u64 + 1) << 56, RandomStream::Network, None).to_le_bytes();
    }
    bytes
}

/// Generates connection IDs from a seed to keep runs reproducible.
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
        ConnectionId::new(
            &derive_seed(self.seed.wrapping_add(draw), RandomStream::Network, None).to_be_bytes(),
        )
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
