//! Unit tests for the network model. Statistical bounds are generally five standard deviations wide.

use std::{sync::Arc, time::Duration};

use rumormill_protocol::{IpVersion, NodeId, NodeSet, Time};

use super::{Egress, Impairment, MAX_PACKETS_IN_FLIGHT, NetworkConfig, PacketProtocol, Uplink};
use crate::TrafficCounters;

const PEER: Option<NodeId> = Some(NodeId(1));

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Packets are sent 100 µs apart.
fn sent_at(number: usize) -> Time {
    Time(number as u64 * 100_000)
}

/// Sends numbered 1,000-byte packets and returns them in arrival order, with their arrival times.
fn arrivals(egress: &mut Egress<usize>, packets: usize) -> Vec<(Time, usize)> {
    let mut arrived = Vec::new();
    for number in 0..packets {
        collect(egress, sent_at(number), &mut arrived);
        egress.send(sent_at(number), PEER, 1_000, number);
    }
    collect(egress, Time(u64::MAX), &mut arrived);
    arrived
}

/// Appends the packets that arrive by `until`.
fn collect(egress: &mut Egress<usize>, until: Time, arrived: &mut Vec<(Time, usize)>) {
    while let Some(at) = egress.poll_timeout().filter(|&at| at <= until) {
        while let Some(packet) = egress.poll_due(at) {
            arrived.push((at, packet));
        }
    }
}

fn network(config: NetworkConfig) -> Egress<usize> {
    Egress::new(config, NodeId(0), 7)
}

/// The adjusted counters of a node that submitted `packets` packets of 1,000 bytes.
fn sent(egress: &Egress<usize>, now: Time, packets: u64) -> TrafficCounters {
    let mut traffic_counters =
        TrafficCounters { packets, quic_bytes: 1_000 * packets, ..TrafficCounters::default() };
    egress.add_traffic_to(now, &mut traffic_counters);
    traffic_counters
}

/// For each packet, whether it is missing.
fn lost(arrived: &[(Time, usize)], packets: usize) -> Vec<bool> {
    let mut lost = vec![true; packets];
    for &(_, number) in arrived {
        lost[number] = false;
    }
    lost
}

#[test]
fn a_perfect_network_has_no_delay() {
    let mut egress = network(NetworkConfig::default());
    assert!(egress.is_perfect());
    let arrived = arrivals(&mut egress, 1_000);
    assert!(arrived.iter().enumerate().all(|(index, &(at, number))| (at, number) == (sent_at(index), index)));
    assert!(egress.is_perfect());
    assert_eq!(
        (sent(&egress, Time(u64::MAX), 0).lost_packets, sent(&egress, Time(u64::MAX), 0).duplicated_packets),
        (0, 0)
    );
}

#[test]
fn delays_are_uniformly_distributed_over_the_jitter() {
    let mut egress = network(NetworkConfig { latency: ms(20), jitter: ms(10), ..NetworkConfig::default() });
    let mut delays_us = Vec::new();
    for number in 0..20_000 {
        // Space the packets out so that none is held up by its predecessor.
        let now = Time::ZERO + ms(100) * number;
        egress.send(now, PEER, 1_000, 0);
        let arrival = egress.poll_timeout().expect("the packet is in flight");
        assert_eq!(egress.poll_due(Time(arrival.nanos() - 1)), None);
        assert_eq!(egress.poll_due(arrival), Some(0));
        delays_us.push((arrival - now).as_micros() as u64);
    }

    assert!(delays_us.iter().all(|delay| (20_000..30_000).contains(delay)));
    // The standard deviation of the mean is 10 ms / √12 / √20,000 = 20 µs.
    let mean = delays_us.iter().sum::<u64>() as f64 / delays_us.len() as f64;
    assert!((mean - 25_000.0).abs() < 100.0, "{mean}");

    let late = delays_us.iter().filter(|&&delay| delay >= 29_000).count();
    assert!((late as f64 - 2_000.0).abs() < 5.0 * 42.5, "{late} of 20,000 in the last tenth");
}

#[test]
fn packets_to_one_destination_stay_in_order() {
    let mut egress = network(NetworkConfig { latency: ms(20), jitter: ms(10), ..NetworkConfig::default() });
    let arrived = arrivals(&mut egress, 10_000);
    assert!(arrived.iter().map(|&(_, number)| number).eq(0..10_000));
    for &(at, number) in &arrived {
        let delay = at - sent_at(number);
        assert!((ms(20)..ms(30)).contains(&delay), "{delay:?}");
    }
}

#[test]
fn packets_to_different_destinations_do_not_wait_for_each_other() {
    let mut egress = network(NetworkConfig { latency: ms(1), jitter: ms(10), ..NetworkConfig::default() });
    for number in 0..200 {
        egress.send(Time(number as u64), Some(NodeId(number)), 100, number as usize);
    }
    let mut arrived = Vec::new();
    collect(&mut egress, Time(u64::MAX), &mut arrived);
    assert_eq!(arrived.len(), 200);
    assert!(!arrived.iter().map(|&(_, number)| number).is_sorted());
}

#[test]
fn a_reordered_packet_has_twice_the_latency() {
    let mut egress = network(NetworkConfig { latency: ms(20), reorder: 0.1, ..NetworkConfig::default() });
    let arrived = arrivals(&mut egress, 10_000);
    assert_eq!(arrived.len(), 10_000);

    let held_back = arrived.iter().filter(|&&(at, number)| at - sent_at(number) == ms(40)).count();
    let baseline = arrived.iter().filter(|&&(at, number)| at - sent_at(number) == ms(20)).count();
    assert_eq!(baseline + held_back, 10_000);
    // The standard deviation is √(10,000 · 0.1 · 0.9) = 30.
    assert!((held_back as f64 - 1_000.0).abs() < 5.0 * 30.0, "{held_back}");

    let mut local = network(NetworkConfig { reorder: 1.0, ..NetworkConfig::default() });
    assert!(arrivals(&mut local, 10).iter().all(|&(at, number)| at - sent_at(number) == ms(1)));
}

#[test]
fn losses_without_bursts_are_independent() {
    let packets = 200_000;
    for loss_burst in [0.0, 1.0, 1.0 / 0.9] {
        let mut egress = network(NetworkConfig { loss: 0.1, loss_burst, ..NetworkConfig::default() });
        let arrived = arrivals(&mut egress, packets);
        let lost = lost(&arrived, packets);

        let count = lost.iter().filter(|&&lost| lost).count();
        // The standard deviation is √(200,000 · 0.1 · 0.9) = 134.
        assert!((count as f64 - 20_000.0).abs() < 5.0 * 134.0, "{count}");
        assert_eq!(sent(&egress, Time(u64::MAX), 0).lost_packets, count as u64);
        assert_eq!(sent(&egress, Time(u64::MAX), 0).lost_quic_bytes, 1_000 * count as u64);

        let mean = count as f64 / count_bursts(&lost) as f64;
        assert!((mean - 1.0 / 0.9).abs() < 0.02, "{mean}");
    }
}

#[test]
fn bursts_match_the_requested_length_and_loss_rate() {
    let packets = 400_000;
    let mut egress = network(NetworkConfig { loss: 0.05, loss_burst: 8.0, ..NetworkConfig::default() });
    let arrived = arrivals(&mut egress, packets);
    let lost = lost(&arrived, packets);
    let count = lost.iter().filter(|&&lost| lost).count() as f64;

    // Consecutive packets have a correlation of 1 − (0.125 + 0.00658), so the sum has 14.2 times the variance
    // of independent losses and a standard deviation of 520.
    assert!((count - 20_000.0).abs() < 5.0 * 520.0, "{count}");

    // There are 2,500 bursts with geometrically distributed lengths. The standard deviation of their mean is
    // 7.5 / 50 = 0.15.
    let mean = count / count_bursts(&lost) as f64;
    assert!((mean - 8.0).abs() < 5.0 * 0.15, "{mean}");
}

fn count_bursts(lost: &[bool]) -> usize {
    lost.iter().zip([false].iter().chain(lost)).filter(|&(&now, &before)| now && !before).count()
}

#[test]
fn a_loss_of_0_and_of_1_is_exact() {
    let lossy = |loss| NetworkConfig { loss, loss_burst: 5.0, ..NetworkConfig::default() };
    assert_eq!(arrivals(&mut network(lossy(1.0)), 1_000), []);
    assert_eq!(arrivals(&mut network(lossy(0.0)), 1_000).len(), 1_000);
}

#[test]
fn duplicates_are_counted() {
    let mut egress = network(NetworkConfig { duplicate: 0.25, ..NetworkConfig::default() });
    let arrived = arrivals(&mut egress, 10_000);
    let copies = arrived.len() - 10_000;
    // The standard deviation is √(10,000 · 0.25 · 0.75) = 43.
    assert!((copies as f64 - 2_500.0).abs() < 5.0 * 43.0, "{copies}");
    let traffic_counters = sent(&egress, Time(u64::MAX), 0);
    assert_eq!(
        (traffic_counters.duplicated_packets, traffic_counters.duplicated_quic_bytes),
        (copies as u64, 1_000 * copies as u64)
    );
    assert_eq!(traffic_counters.lost_packets, 0);
}

#[test]
fn rate_limit_queues_and_then_tail_drops() {
    // 1,000 bytes with 28 bytes of headers take 8.224 ms at 1 Mbit/s.
    let took = Duration::from_micros(8_224);
    let config =
        NetworkConfig { rate_bits_per_second: Some(1_000_000), latency: ms(5), ..NetworkConfig::default() };
    let mut egress = network(config);
    for number in 0..1_000 {
        egress.send(Time::ZERO, PEER, 1_000, number);
    }

    let mut arrived = Vec::new();
    collect(&mut egress, Time(u64::MAX), &mut arrived);
    // One second is only 125,000 bytes, so the 256 KiB minimum applies, which fits 255 packets.
    assert_eq!(arrived.len(), 262_144 / 1_028);
    for (&(at, number), index) in arrived.iter().zip(0u32..) {
        assert_eq!((at, number), (Time::ZERO + took * (index + 1) + ms(5), index as usize));
    }

    for (now, packets) in [(Time::ZERO, 0), (Time::ZERO + took * 100, 100)] {
        let sent = sent(&egress, now, 1_000);
        assert_eq!(
            (sent.packets, sent.quic_bytes),
            (packets, 1_000 * packets),
            "queued packets do not count"
        );
        assert_eq!((sent.offered_packets, sent.uplink_drops), (1_000, 1_000 - 255));
    }
}

#[test]
fn concurrent_flights_share_the_uplink_round_robin() {
    let rate_bits_per_second = Some(1_000_000);
    let config = NetworkConfig { rate_bits_per_second, ..NetworkConfig::default() };
    let uplink = Uplink::new(config, NodeId(0), 7);
    // The total packets sent by the time each flight finishes, at 8.224 ms per packet.
    let left = |packets: [usize; 3]| -> Vec<u128> {
        let flights = packets.into_iter().map(|packets| (NodeId(1), packets, 1_000 * packets));
        uplink.flight_times(flights).iter().map(|(interleaved, _)| interleaved.as_micros() / 8_224).collect()
    };
    assert_eq!(left([1, 1, 1]), [1, 2, 3]);
    assert_eq!(left([3, 1, 2]), [6, 2, 5]);
}

#[test]
fn send_many_returns_the_latest_arrival() {
    let config = NetworkConfig { latency: ms(20), jitter: ms(10), ..NetworkConfig::default() };
    let mut uplink = Uplink::new(config, NodeId(0), 7);
    let (arrival, lost) = uplink.send_many(Time::ZERO, PEER, PacketProtocol::Udp, 1_000, 1_000_000);
    // The probability that all packets arrive before this time is 0.99¹⁰⁰⁰ = 0.00004.
    let late = Time::ZERO + Duration::from_micros(29_900);
    assert_eq!(lost, 0);
    assert!(arrival > Some(late), "{arrival:?}");
}

#[test]
fn ipv6_headers_count_for_the_rate_limit() {
    let rate_bits_per_second = Some(1_000_000);
    let mut egress =
        network(NetworkConfig { ip: IpVersion::V6, rate_bits_per_second, ..NetworkConfig::default() });
    egress.send(Time::ZERO, PEER, 1_000, 0);
    // 1,048 bytes at 1 Mbit/s.
    assert_eq!(egress.poll_timeout(), Some(Time::ZERO + Duration::from_micros(8_384)));
}

#[test]
fn fast_links_queue_one_second_of_traffic() {
    // 8.224 Mbit/s correspond to 1,000 packets per second.
    let config = NetworkConfig { rate_bits_per_second: Some(8_224_000), ..NetworkConfig::default() };
    let mut egress = network(config);
    (0..2_000).for_each(|number| egress.send(Time::ZERO, PEER, 1_000, number));
    assert_eq!(sent(&egress, Time::ZERO + ms(1_000), 2_000).packets, 1_000);
}

#[test]
fn packets_in_flight_are_limited() {
    let mut egress = network(NetworkConfig { latency: ms(1_000), ..NetworkConfig::default() });
    (0..MAX_PACKETS_IN_FLIGHT + 10).for_each(|number| egress.send(Time::ZERO, PEER, 1_000, number));
    assert_eq!(sent(&egress, Time(u64::MAX), 0).lost_packets, 10);
}

#[test]
fn fault_affects_only_its_targets_until_healed() {
    let mut egress = network(NetworkConfig::default());
    let set: NodeSet = [NodeId(1), NodeId(5)].into_iter().collect();
    egress.impair(3, Impairment { toward: Some(Arc::new(set)), loss: 1.0, ..Impairment::default() });
    egress.impair(4, Impairment { delay: ms(30), ..Impairment::default() });

    let send = |egress: &mut Egress<usize>, now: Time| -> Vec<(Time, usize)> {
        let destinations = [Some(NodeId(1)), Some(NodeId(2)), Some(NodeId(5)), None];
        (0..4).for_each(|index| egress.send(now, destinations[index], 10, index));
        let mut arrived = Vec::new();
        collect(egress, Time(u64::MAX), &mut arrived);
        arrived
    };

    assert!(!egress.is_perfect());
    let late = Time::ZERO + ms(30);
    assert_eq!(send(&mut egress, Time::ZERO), [(late, 1), (late, 3)]);

    egress.heal(3);
    let later = late + ms(30);
    assert_eq!(send(&mut egress, late), [(later, 0), (later, 1), (later, 2), (later, 3)]);

    egress.heal(4);
    egress.heal(99);
    assert!(egress.is_perfect());
}

#[test]
fn delayed_packets_are_not_overtaken_after_a_fault() {
    let mut egress = network(NetworkConfig::default());
    egress.impair(1, Impairment { delay: ms(50), ..Impairment::default() });
    egress.send(Time::ZERO, PEER, 10, 0);
    egress.heal(1);
    assert!(!egress.is_perfect(), "a packet is in flight");
    egress.send(Time::ZERO + ms(10), PEER, 10, 1);
    let mut arrived = Vec::new();
    collect(&mut egress, Time(u64::MAX), &mut arrived);
    assert_eq!(arrived, [(Time::ZERO + ms(50), 0), (Time::ZERO + ms(50), 1)]);
    assert!(egress.is_perfect());
}

#[test]
fn send_errors_do_not_count_as_sent() {
    let mut egress = network(NetworkConfig { latency: ms(1), ..NetworkConfig::default() });
    egress.record_send_error(None, 1_000);
    let sent = sent(&egress, Time::ZERO, 3);
    assert_eq!((sent.packets, sent.quic_bytes, sent.send_errors), (2, 2_000, 1));
}

#[test]
fn the_same_seed_gives_the_same_results() {
    let config = NetworkConfig {
        ip: IpVersion::V4,
        latency: ms(20),
        jitter: ms(10),
        loss: 0.1,
        loss_burst: 3.0,
        rate_bits_per_second: Some(100_000_000),
        cpu_per_packet: Duration::ZERO,
        down_bits_per_second: None,
        groups: Vec::new(),
        reorder: 0.1,
        duplicate: 0.1,
        zones: None,
    };

    let outcomes = |seed| arrivals(&mut Egress::new(config.clone(), NodeId(0), seed), 5_000);
    assert_eq!(outcomes(1), outcomes(1));
    assert_ne!(outcomes(1), outcomes(2));
}

#[test]
fn a_limit_for_udp_packets_does_not_affect_tcp() {
    let mut uplink = Uplink::new(NetworkConfig::default(), NodeId(0), 1);
    uplink.impair(1, Impairment { udp_bytes_max: Some(1_200), ..Impairment::default() });
    let mut arrives = |protocol, bytes| uplink.send(Time::ZERO, PEER, protocol, bytes).arrival.is_some();
    assert!(arrives(PacketProtocol::Udp, 1_200));
    assert!(arrives(PacketProtocol::Tcp, 1_500));
    assert!(!arrives(PacketProtocol::Udp, 1_201));
}
