//! A userspace switch. One thread reads every node's packets, applies the network model and delivers them
//! when they are due.

use std::{
    cmp::Reverse,
    collections::BinaryHeap,
    io,
    net::Ipv4Addr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
        mpsc::{Receiver, Sender, SyncSender, TryRecvError, channel, sync_channel},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use nix::sys::{
    epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout},
    eventfd::EventFd,
    time::TimeSpec,
    timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags},
};
use rumormill_coordinator::Impairment;
use rumormill_net::{MAX_PACKETS_IN_FLIGHT, NetworkConfig, PacketProtocol, TrafficCounters, Uplink};
use rumormill_protocol::{NodeId, RandomStream, Time, derive_seed};
use tun_rs::SyncDevice;

use crate::{address, priority::raise_priority};

/// Maximum size of an IPv4 packet.
const MAX_PACKET_BYTES: usize = 65_535;

/// Combined size of the IPv4 and UDP headers.
const HEADER_BYTES: usize = 28;
/// Maximum packets to read from one node before moving on to the next.
const TURN_PACKETS: usize = 32;
/// Maximum events per `epoll_wait`.
const EVENTS: usize = 64;

/// An epoll token that can't collide with a node ID.
const TIMER: u64 = u64::MAX;
const WAKE_TOKEN: u64 = u64::MAX - 1;

/// Protocol numbers (IANA).
pub(crate) const TCP: u8 = 6;
pub(crate) const UDP: u8 = 17;

/// Handle to the switch thread, which stops when this is dropped.
pub(crate) struct PacketSwitch {
    requests: Option<Sender<SwitchRequest>>,
    waker: Arc<EventFd>,
    late_ns: Arc<AtomicU64>,
    thread: Option<JoinHandle<io::Result<()>>>,
}

enum SwitchRequest {
    /// Connects or disconnects a node. A disconnected node can neither send nor receive.
    Plug {
        node: usize,
        plugged: bool,
        done: SyncSender<()>,
    },
    Impair {
        node: usize,
        fault: u32,
        impairment: Impairment,
    },
    Heal {
        node: usize,
        fault: u32,
    },
    TrafficCounters(SyncSender<Vec<TrafficCounters>>),
}

impl PacketSwitch {
    /// Starts a switch for `devices`, indexed by node ID. All nodes start out unplugged.
    pub(crate) fn start(
        epoch: Instant,
        devices: Vec<SyncDevice>,
        network: &Arc<NetworkConfig>,
        seed: u64,
    ) -> io::Result<Self> {
        let (requests, inbox) = channel();
        let waker = Arc::new(EventFd::new()?);
        let late_ns = Arc::new(AtomicU64::new(0));

        let poll = Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?;
        let timer =
            TimerFd::new(ClockId::CLOCK_MONOTONIC, TimerFlags::TFD_CLOEXEC | TimerFlags::TFD_NONBLOCK)?;
        poll.add(&timer, EpollEvent::new(EpollFlags::EPOLLIN, TIMER))?;
        poll.add(&*waker, EpollEvent::new(EpollFlags::EPOLLIN, WAKE_TOKEN))?;

        let mut ports = Vec::with_capacity(devices.len());
        for (number, device) in devices.into_iter().enumerate() {
            poll.add(&device, EpollEvent::new(EpollFlags::EPOLLIN, number as u64))?;
            let node = NodeId(number as u32);
            let seed = derive_seed(seed, RandomStream::Network, Some(node));
            ports.push(SwitchPort {
                device,
                uplink: Uplink::new(network.clone(), node, seed),
                traffic_counters: TrafficCounters { is_external: true, ..TrafficCounters::default() },
                is_plugged: false,
                in_flight: 0,
            });
        }

        let fabric = Fabric {
            epoch,
            ports,
            in_flight: BinaryHeap::new(),
            packet_count: 0,
            buffer: vec![0; MAX_PACKET_BYTES],
            late_ns: late_ns.clone(),
        };

        let thread_waker = waker.clone();
        let thread = thread::Builder::new().name("switch".to_owned());
        let thread = thread.spawn(move || fabric.run(&poll, &timer, &thread_waker, &inbox))?;
        Ok(Self { requests: Some(requests), waker, late_ns, thread: Some(thread) })
    }

    pub(crate) fn is_running(&self) -> bool {
        self.thread.as_ref().is_some_and(|thread| !thread.is_finished())
    }

    /// Returns the switch's worst lag since the last call.
    pub(crate) fn lateness(&self) -> Duration {
        Duration::from_nanos(self.late_ns.swap(0, Ordering::Relaxed))
    }

    /// Connects or disconnects a node and waits for that to take effect. Packets that it already has in
    /// flight are still delivered.
    pub(crate) fn set_connected(&self, node: usize, plugged: bool) {
        let (done, is_done) = sync_channel(1);
        self.send_request(SwitchRequest::Plug { node, plugged, done });
        let _ = is_done.recv();
    }

    pub(crate) fn impair(&self, node: usize, fault: u32, impairment: Impairment) {
        self.send_request(SwitchRequest::Impair { node, fault, impairment });
    }

    pub(crate) fn heal(&self, node: usize, fault: u32) {
        self.send_request(SwitchRequest::Heal { node, fault });
    }

    /// Returns each node's traffic counters, or `None` if the switch has stopped.
    pub(crate) fn counters_by_node(&self) -> Option<Vec<TrafficCounters>> {
        let (reply, response) = sync_channel(1);
        self.send_request(SwitchRequest::TrafficCounters(reply));
        response.recv().ok()
    }

    /// Ignores a stopped switch, which callers detect with [`is_running`](Self::is_running).
    fn send_request(&self, request: SwitchRequest) {
        if self.requests.as_ref().is_some_and(|requests| requests.send(request).is_ok()) {
            self.wake();
        }
    }

    fn wake(&self) {
        // This fails only if the counter is full, in which case a wakeup is already pending.
        let _ = self.waker.write(1);
    }
}

impl Drop for PacketSwitch {
    fn drop(&mut self) {
        self.requests = None;
        self.wake();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// The connection of one node to the switch.
struct SwitchPort {
    device: SyncDevice,
    uplink: Uplink,
    traffic_counters: TrafficCounters,
    is_plugged: bool,
    /// Packets in flight from this node.
    in_flight: usize,
}

/// Ordered by arrival time, then by send order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PacketInFlight {
    due: Time,
    number: u64,
    from: usize,
    to: usize,
    packet: Box<[u8]>,
}

struct Fabric {
    epoch: Instant,
    ports: Vec<SwitchPort>,
    in_flight: BinaryHeap<Reverse<PacketInFlight>>,
    packet_count: u64,
    buffer: Vec<u8>,
    late_ns: Arc<AtomicU64>,
}

impl Fabric {
    fn run(
        mut self,
        poll: &Epoll,
        timer: &TimerFd,
        waker: &EventFd,
        requests: &Receiver<SwitchRequest>,
    ) -> io::Result<()> {
        // Deliver on time even when the programs saturate the CPU.
        raise_priority();

        let mut events = [EpollEvent::empty(); EVENTS];
        let mut alarm = None;
        loop {
            let next = self.in_flight.peek().map(|Reverse(flight)| flight.due);
            if next != alarm {
                self.set_timer(timer, next)?;
                alarm = next;
            }

            let count = match poll.wait(&mut events, EpollTimeout::NONE) {
                Err(nix::errno::Errno::EINTR) => 0,
                count => count?,
            };

            let woken = self.now();
            for event in &events[..count] {
                match event.data() {
                    TIMER => {
                        let _ = timer.wait();
                        alarm = None;
                    }
                    WAKE_TOKEN => {
                        let _ = waker.read();
                        if !self.handle_requests(requests) {
                            return Ok(());
                        }
                    }
                    node => self.receive(node as usize),
                }
                self.deliver();
            }

            // A packet that arrived during this iteration may have waited this long.
            self.record_lateness(self.now() - woken);
        }
    }

    fn now(&self) -> Time {
        Time::ZERO + self.epoch.elapsed()
    }

    fn set_timer(&self, timer: &TimerFd, next: Option<Time>) -> io::Result<()> {
        match next {
            None => timer.unset()?,
            Some(due) => {
                // A time of zero would disable the timer.
                let left = (due - self.now()).max(Duration::from_nanos(1));
                timer.set(Expiration::OneShot(TimeSpec::from_duration(left)), TimerSetTimeFlags::empty())?;
            }
        }
        Ok(())
    }

    fn record_lateness(&self, late: Duration) {
        self.late_ns.fetch_max(late.as_nanos() as u64, Ordering::Relaxed);
    }

    /// Handles all queued requests. Returns `false` once the handle has been dropped.
    fn handle_requests(&mut self, requests: &Receiver<SwitchRequest>) -> bool {
        loop {
            match requests.try_recv() {
                Ok(SwitchRequest::Plug { node, plugged, done }) => {
                    self.ports[node].is_plugged = plugged;
                    let _ = done.send(());
                }
                Ok(SwitchRequest::Impair { node, fault, impairment }) => {
                    self.ports[node].uplink.impair(fault, impairment);
                }
                Ok(SwitchRequest::Heal { node, fault }) => self.ports[node].uplink.heal(fault),
                Ok(SwitchRequest::TrafficCounters(reply)) => {
                    let mut counters_by_node: Vec<_> =
                        self.ports.iter().map(|port| port.traffic_counters.clone()).collect();
                    for (port, traffic_counters) in self.ports.iter().zip(&mut counters_by_node) {
                        port.uplink.add_traffic_to(self.now(), traffic_counters);
                    }
                    let _ = reply.send(counters_by_node);
                }
                Err(TryRecvError::Empty) => return true,
                Err(TryRecvError::Disconnected) => return false,
            }
        }
    }

    /// Reads the packets that a node has sent.
    fn receive(&mut self, from: usize) {
        for _ in 0..TURN_PACKETS {
            let Ok(length) = self.ports[from].device.recv(&mut self.buffer) else { return };
            let packet = &self.buffer[..length];
            let now = Time::ZERO + self.epoch.elapsed();
            let nodes = self.ports.len();
            let port = &mut self.ports[from];
            if !port.is_plugged {
                continue;
            }

            let Some(header) = Header::read(packet) else { continue };
            let bytes = payload_bytes(length);
            port.traffic_counters.packets += 1;
            port.traffic_counters.quic_bytes += bytes as u64;

            let to = address::node_index(header.to, nodes);
            let protocol = if header.protocol == UDP { PacketProtocol::Udp } else { PacketProtocol::Tcp };
            let fate = port.uplink.send(now, to.map(|to| NodeId(to as u32)), protocol, bytes);
            match header.protocol {
                UDP => port.traffic_counters.udp_wire_bytes += length as u64,
                TCP => {
                    port.traffic_counters.tcp_packets += 1;
                    port.traffic_counters.tcp_bytes += bytes as u64;
                }
                _ => {}
            }

            for due in fate.arrival.into_iter().chain(fate.copy) {
                // A packet is lost if its address is unknown, or if its sender has too many packets in
                // flight.
                if let Some(to) = to
                    && port.in_flight < MAX_PACKETS_IN_FLIGHT
                {
                    port.in_flight += 1;
                    self.packet_count += 1;
                    let flight =
                        PacketInFlight { due, number: self.packet_count, from, to, packet: packet.into() };
                    self.in_flight.push(Reverse(flight));
                } else {
                    port.uplink.record_loss(bytes);
                }
            }
        }
    }

    /// Delivers all packets that are due.
    fn deliver(&mut self) {
        let now = self.now();
        while self.in_flight.peek().is_some_and(|Reverse(flight)| flight.due <= now) {
            let Some(Reverse(PacketInFlight { due, from, to, packet, .. })) = self.in_flight.pop() else {
                return;
            };
            self.record_lateness(now - due);

            let bytes = payload_bytes(packet.len());
            self.ports[from].in_flight -= 1;
            let receiver = &mut self.ports[to];
            if receiver.is_plugged && receiver.device.send(&packet).is_ok() {
                receiver.traffic_counters.packets_received += 1;
                receiver.traffic_counters.wire_bytes_received += packet.len() as u64;
            } else {
                self.ports[from].uplink.record_loss(bytes);
            }
        }
    }
}

/// The traffic counters add 28 header bytes to every packet, so subtracting them here yields the true IP
/// length, even for TCP.
const fn payload_bytes(packet_bytes: usize) -> usize {
    packet_bytes.saturating_sub(HEADER_BYTES)
}

/// The fields of an IPv4 header that the virtual switch needs (RFC 791, section 3.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) to: Ipv4Addr,
    pub(crate) protocol: u8,
}

impl Header {
    /// Parses the header, or returns `None` if this isn't an IPv4 packet.
    pub(crate) fn read(packet: &[u8]) -> Option<Self> {
        let header: &[u8; 20] = packet.first_chunk()?;
        let to = Ipv4Addr::new(header[16], header[17], header[18], header[19]);
        (header[0] >> 4 == 4).then(|| Self { to, protocol: header[9] })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_an_ipv4_header() {
        let mut packet = [0; 28];
        packet[0] = 0x45;
        packet[9] = 6;
        packet[16..20].copy_from_slice(&[10, 77, 0, 2]);
        assert_eq!(Header::read(&packet), Some(Header { to: Ipv4Addr::new(10, 77, 0, 2), protocol: TCP }));
        packet[9] = 17;
        assert_eq!(Header::read(&packet).map(|header| header.protocol), Some(UDP));
        packet[0] = 0x60;
        assert_eq!((Header::read(&packet), Header::read(&packet[..19])), (None, None));
    }
}
