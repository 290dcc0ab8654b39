//! Attributes each byte on the wire to a message type or to the transport's overhead.

use rumormill_net::TrafficCounters;
use rumormill_protocol::{IpVersion, MessageCategory};
use rumormill_results::metric::{OVERHEAD_TYPES, PROGRAM_TYPES};

/// The bytes on the wire for each category, or for each transport protocol if external programs sent them.
/// The sum is exactly [`TrafficCounters::wire_bytes`].
pub fn wire_bytes_by_category(
    counters: &TrafficCounters,
    ip: IpVersion,
) -> impl Iterator<Item = (&'static str, i128)> {
    let header = i128::from(ip.header_bytes());
    let counters = counters.scaled_to_transmitted();
    if counters.is_external {
        let tcp = i128::from(counters.tcp_bytes) + i128::from(counters.tcp_packets) * header;
        let rest = i128::from(counters.wire_bytes(ip)) - tcp;
        let udp = i128::from(counters.udp_wire_bytes).min(rest);
        let other = rest - udp;
        return PROGRAM_TYPES.into_iter().zip([udp, tcp, other]).collect::<Vec<_>>().into_iter();
    }

    let messages = MessageCategory::ALL
        .iter()
        .map(|category| (category.name(), i128::from(counters.compressed[category.index()])));
    let [handshake, ack, close, quic, tcp, headers] = OVERHEAD_TYPES;
    let transport = [
        (handshake, i128::from(counters.handshake_bytes)),
        (ack, i128::from(counters.ack_bytes)),
        (close, i128::from(counters.close_bytes)),
    ];

    let tcp_overhead = i128::from(counters.tcp_overhead_bytes);
    let known: i128 = messages.clone().chain(transport).map(|(_, bytes)| bytes).sum::<i128>() + tcp_overhead;
    let packets = i128::from(counters.packets);
    let segments = i128::from(counters.tcp_packets);
    let overcounted_headers = i128::from(counters.overcounted_header_bytes);
    let remainder = [
        (quic, i128::from(counters.quic_bytes) + overcounted_headers - known),
        (tcp, tcp_overhead + segments * header),
        (headers, (packets - segments) * header - overcounted_headers),
    ];

    messages.chain(transport).chain(remainder).collect::<Vec<_>>().into_iter()
}
