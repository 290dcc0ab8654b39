//! Compares simulated TCP with Linux.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use rumormill_coordinator::{Action, Cluster};
use rumormill_net::{Impairment, NetworkConfig};
use rumormill_protocol::{
    Channel, Command, ConnectionEvent, DecodeError, Dot, Event, MessageCategory, MessageSizes, NodeId,
    Output, PoolConfig, Protocol, StartParams, Status, Time, Transport, View, WarmBoot, Wire, make_nodes,
};
use rumormill_sim::{Template, Threads, address, cluster};

use crate::support::{act, run_for};

/// A message of this many bytes.
#[derive(Clone)]
struct Payload(usize);

impl Wire for Payload {
    fn encode(&self, out: &mut Vec<u8>) -> MessageSizes {
        out.resize(out.len() + self.0, 0);
        self.sizes()
    }

    fn sizes(&self) -> MessageSizes {
        MessageSizes { payload: self.0, compressed: self.0 }
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        Ok(Self(bytes.len()))
    }
}

/// Sends the value of each write to node 1, on a new connection or on one that it keeps.
struct Sender<const KEEPS_CONNECTION: bool>(VecDeque<Output<Payload>>);

impl<const KEEPS_CONNECTION: bool> Protocol for Sender<KEEPS_CONNECTION> {
    type Config = ();
    type Message = Payload;

    const TRANSPORT: Transport = if KEEPS_CONNECTION { Transport::Tcp } else { Transport::UdpAndTcp };

    fn new((): &(), _: &StartParams, _: Time) -> Self {
        Self(VecDeque::new())
    }

    fn handle_command(&mut self, _: Time, command: Command) {
        if let Command::Put { value, .. } = command {
            let message = Payload(value.len());
            let category = MessageCategory::Delta;
            self.0.push_back(Output::Send { to: NodeId(1), channel: Channel::Stream, category, message });
        }
    }

    fn handle_message(&mut self, _: Time, writer: NodeId, _: Payload) {
        self.0.push_back(Output::Event(Event::Received(Dot { writer, counter: 1 })));
    }

    fn handle_connection_event(&mut self, _: Time, _: NodeId, _: ConnectionEvent) {}

    fn handle_timeout(&mut self, _: Time) {}

    fn poll_output(&mut self) -> Option<Output<Payload>> {
        self.0.pop_front()
    }

    fn poll_timeout(&self) -> Option<Time> {
        None
    }

    fn view(&self) -> &dyn View {
        self
    }
}

impl<const KEEPS_CONNECTION: bool> View for Sender<KEEPS_CONNECTION> {
    fn status(&self, _: NodeId) -> Status {
        Status::Alive
    }

    fn generation_of(&self, _: NodeId) -> u32 {
        0
    }

    fn alive(&self) -> usize {
        2
    }

    fn version(&self, _: NodeId) -> u64 {
        0
    }
}

struct Pair(Box<dyn Cluster>);

impl Pair {
    fn new(keeps_connection: bool, tcp_timeout: Option<Duration>, network: NetworkConfig) -> Self {
        let make =
            if keeps_connection { make_nodes::<Sender<true>>(()) } else { make_nodes::<Sender<false>>(()) };
        let address_book = (0..2).map(|node| address(network.ip, NodeId(node))).collect();
        let links = PoolConfig { tcp_timeout, ..PoolConfig::default() };
        let template = Template::new(1, make, address_book, links, Duration::ZERO, network);

        let mut cluster = cluster(2, Threads::Exactly(1), template);
        let warm = Arc::new(WarmBoot::new(cluster.contacts(), Vec::new()));
        for node in 0..2 {
            act(cluster.as_mut(), node, Action::Command(Command::WarmBoot(Arc::clone(&warm))));
        }
        Self(cluster)
    }

    fn send(&mut self, bytes: usize) {
        let put = Command::Put { request_id: 1, key: "key".into(), value: vec![0; bytes].into() };
        act(self.0.as_mut(), 0, Action::Command(put));
    }

    /// How long a message takes, or `None` if it hasn't arrived after a minute.
    fn seconds_for(&mut self, bytes: usize) -> Option<f64> {
        let sent_at = self.0.now();
        self.send(bytes);
        Some((run_for(self.0.as_mut(), 60.0).first()?.at - sent_at).as_secs_f64())
    }

    fn sent_bytes(&mut self) -> f64 {
        self.0.snapshot().expect("a simulation cannot fail").nodes[0].traffic_counters.quic_bytes as f64
    }
}

fn network(latency_ms: u64, loss: f64, mbit: Option<u64>) -> NetworkConfig {
    NetworkConfig {
        latency: Duration::from_millis(latency_ms),
        loss,
        rate_bits_per_second: mbit.map(|mbit| mbit * 1_000_000),
        ..NetworkConfig::default()
    }
}

/// The medians are those of Linux with CUBIC, through a TUN device that delays, drops and paces packets as the
/// simulator does. Its forwarding added about 3 ms in each direction.
#[test]
fn the_median_transfer_takes_about_as_long_as_on_linux() {
    for (keeps_connection, bytes, latency_ms, loss, mbit, linux_seconds) in [
        (true, 32_768, 10, 0.0, None, 0.036),
        (true, 200, 10, 0.05, None, 0.013),
        (true, 32_768, 10, 0.05, None, 0.128),
        (false, 400_000, 10, 0.05, None, 1.428),
        (false, 400_000, 50, 0.01, None, 1.716),
        (false, 400_000, 50, 0.05, None, 5.935),
        (false, 600_000, 10, 0.0, Some(1), 5.018),
        (false, 1_000_000, 10, 0.0, Some(1), 8.334),
        (false, 6_000_000, 10, 0.0, Some(10), 5.086),
    ] {
        let mut pair = Pair::new(keeps_connection, None, network(latency_ms, loss, mbit));
        let count = if loss > 0.0 { 201 } else { 1 };
        let mut seconds: Vec<_> =
            (0..count).map(|_| pair.seconds_for(bytes).unwrap_or(f64::INFINITY)).collect();
        seconds.sort_by(f64::total_cmp);

        let ratio = seconds[count / 2] / linux_seconds;
        assert!((1.0 / 1.5..1.5).contains(&ratio), "{bytes} B, {latency_ms} ms, loss {loss}: {ratio}");
    }
}

#[test]
fn a_slow_link_at_either_end_carries_each_byte_once() {
    let downlink = NetworkConfig { down_bits_per_second: Some(1_000_000), ..network(10, 0.0, None) };
    for network in [network(10, 0.0, Some(1)), downlink] {
        let mut pair = Pair::new(false, None, network);
        let seconds = pair.seconds_for(5_000_000).expect("the message arrives");
        // Headers add 52 B to each segment of 1,428 B.
        assert!((41.4..42.5).contains(&seconds), "{seconds}");
        assert!((5e6..5.1e6).contains(&pair.sent_bytes()));
    }
}

/// memberlist sets its deadline once it has dialed, and 600 kB take 5 s.
#[test]
fn a_protocols_own_deadline_covers_the_exchange_but_not_the_dial() {
    for (timeout_ms, arrives) in [(1_000, false), (10_000, true)] {
        let mut pair = Pair::new(false, Some(Duration::from_millis(timeout_ms)), network(10, 0.0, Some(1)));
        assert_eq!(pair.seconds_for(600_000).is_some(), arrives, "{timeout_ms}");
    }

    let mut pair = Pair::new(false, Some(Duration::from_secs(1)), network(400, 0.0, None));
    assert_eq!(pair.seconds_for(100), Some(1.2));
}

/// With the default `tcp_syn_linear_timeouts`, Linux sends SYNs after 0, 1, 2, 3, 4, 5 and 7 s.
#[test]
fn an_unanswered_dial_sends_seven_syns() {
    let impairment = Impairment { loss: 1.0, ..Impairment::default() };
    for (node, fault) in [(0, Action::Impair { fault: 0, impairment }), (1, Action::Crash)] {
        let mut pair = Pair::new(false, None, network(10, 0.0, None));
        act(pair.0.as_mut(), node, fault);
        pair.send(100);

        let mut syns = Vec::new();
        for second in 0..12 {
            run_for(pair.0.as_mut(), if second == 0 { 0.5 } else { 1.0 });
            // Without the first 8 B of its header, a SYN has 32 B.
            syns.push(pair.sent_bytes() as u32 / 32);
        }
        assert_eq!(syns, [1, 2, 3, 4, 5, 6, 6, 7, 7, 7, 7, 7], "a fault of node {node}");
    }
}

/// Without an acknowledgment, TCP resends one segment after each timeout (RFC 6298, section 5.4).
#[test]
fn a_message_that_was_lost_in_an_outage_is_sent_again_in_full() {
    let mut pair = Pair::new(true, None, network(10, 0.0, None));
    let impairment = Impairment { loss: 1.0, ..Impairment::default() };
    act(pair.0.as_mut(), 0, Action::Impair { fault: 0, impairment });
    pair.send(10 * 1_428);
    assert!(run_for(pair.0.as_mut(), 1.0).is_empty());

    act(pair.0.as_mut(), 0, Action::Heal { fault: 0 });
    assert_eq!(run_for(pair.0.as_mut(), 10.0).len(), 1);
    assert_eq!(pair.sent_bytes(), f64::from((10 + 2 + 10) * (1_428 + 24)));
}

#[test]
fn a_dead_receiver_gets_only_the_first_window() {
    let mut pair = Pair::new(true, None, network(10, 0.0, None));
    act(pair.0.as_mut(), 1, Action::Crash);
    assert_eq!(pair.seconds_for(1_000_000), None);
    assert_eq!(pair.sent_bytes(), f64::from(10 * (1_428 + 24)));
}
