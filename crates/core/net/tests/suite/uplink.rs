//! Checks the network model against closed-form results.

use std::{sync::Arc, time::Duration};

use rumormill_net::{NetworkConfig, PacketProtocol, Path, TrafficCounters, Uplink, Zones};
use rumormill_protocol::{NodeId, Time};

const LATENCY: Duration = Duration::from_millis(20);
const JITTER: Duration = Duration::from_millis(10);

#[test]
fn the_packets_of_each_sender_are_delayed_by_latency_and_jitter() {
    let config = Arc::new(NetworkConfig { latency: LATENCY, jitter: JITTER, ..NetworkConfig::default() });
    for sender in 0..6 {
        let mut uplink = Uplink::new(Arc::clone(&config), NodeId(sender), sender.into());
        let packets = 2_000;
        let mut delays = Duration::ZERO;
        for number in 0..packets {
            // Space the packets out so that none is held up by its predecessor.
            let now = Time::ZERO + Duration::from_millis(100) * number;
            let outcome = uplink.send(now, Some(NodeId(sender + 1)), PacketProtocol::Udp, 1_000);
            delays += outcome.arrival.expect("nothing is lost") - now;
        }
        // The standard deviation of the mean is 10 ms / √12 / √2,000 = 65 µs.
        let mean = delays / packets;
        let difference = mean.abs_diff(LATENCY + JITTER / 2);
        assert!(difference < 5 * Duration::from_micros(65), "node {sender}: {mean:?}");
    }
}

#[test]
fn dropped_packets_do_not_count_as_zone_traffic() {
    let near = Path { latency: LATENCY, jitter: JITTER, loss: 0.1, rate_bits_per_second: None };
    let far = Path { rate_bits_per_second: Some(1_000_000), ..near };
    let zones = Zones::new(vec![0, 0, 1], vec![vec![near, far], vec![far, near]]);
    let config = NetworkConfig { zones: Some(Arc::new(zones)), ..NetworkConfig::default() };
    let mut uplink = Uplink::new(config, NodeId(0), 1);

    for receiver in [1, 2] {
        for _ in 0..1_000 {
            uplink.send(Time::ZERO, Some(NodeId(receiver)), PacketProtocol::Udp, 1_000);
        }
    }

    let mut traffic_counters =
        TrafficCounters { packets: 2_000, quic_bytes: 2_000 * 1_000, ..TrafficCounters::default() };
    uplink.add_traffic_to(Time(u64::MAX), &mut traffic_counters);
    // With 28 bytes of headers each, 255 packets fit in the 256 KiB queue to the other zone.
    assert_eq!(traffic_counters.wire_bytes_to_zones, [1_000 * 1_028, 255 * 1_028]);
    assert_eq!((traffic_counters.packets, traffic_counters.uplink_drops), (1_255, 745));
}

#[test]
fn a_full_link_sends_at_exactly_its_rate() {
    let config = NetworkConfig { rate_bits_per_second: Some(160_000), ..NetworkConfig::default() };
    let mut uplink = Uplink::new(config.clone(), NodeId(0), 1);
    let mut submitted = TrafficCounters::default();
    for bytes in [1_200, 21, 700, 64].repeat(20) {
        uplink.send(Time::ZERO, Some(NodeId(1)), PacketProtocol::Udp, bytes as usize);
        config.count(&mut submitted, NodeId(1), 1, bytes);
        // Acknowledgments whose delivery isn't modeled take their turn too.
        config.count(&mut submitted, NodeId(1), 2, 65);
        uplink.charge(Time::ZERO, NodeId(1), 2, 65);
    }

    for ms in 0..2_500 {
        let mut sent = submitted.clone();
        uplink.add_traffic_to(Time::ZERO + Duration::from_millis(ms), &mut sent);
        assert_eq!(sent.wire_bytes(config.ip), 20 * ms);
    }
}
