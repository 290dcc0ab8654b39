//! Generates write and probe traffic, with one thread per core.

use std::{
    sync::{
        Barrier,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    thread,
    time::{Duration, Instant},
};

use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags};
use rumormill_protocol::mix;
use rustix::time::{ClockId, clock_gettime};

use crate::network::{Buffer, LINKS, Network, Node, Packet};

/// Limits on deliveries in flight, per node and in total.
const WINDOW_PER_NODE: u64 = 32;
const MAX_WINDOW: u64 = 10_000;

/// Like QUIC, a node acknowledges every second write on a link.
const WRITES_PER_ACK: u8 = 2;

const EVENTS_PER_WAIT: usize = 256;
const WAIT_MS: u8 = 1;

/// Traffic only stalls this long if a packet was lost.
const MAX_SILENCE: Duration = Duration::from_secs(20);

/// Sends writes from random nodes to all nodes of a tree, as fast as possible. Returns the CPU time.
pub(crate) fn spread_writes(tree: &Network, writes: u64) -> Duration {
    let receivers = tree.nodes.len() as u64 - 1;
    let window = (WINDOW_PER_NODE * receivers).min(MAX_WINDOW);
    Traffic {
        network: tree,
        operations: writes,
        arrivals_per_operation: receivers,
        is_due: &|write, _, arrived| write * receivers < arrived + window,
        start: &|node, _, buffer| {
            for link in 0..node.links.len() {
                node.send(link, Packet::Write, buffer);
            }
        },
    }
    .run()
}

/// Sends `probes` probes of three packets each, at one per node per second. Returns the CPU time.
pub(crate) fn probe(rings: &Network, probes: u64) -> Duration {
    let probes_per_second = rings.nodes.len() as f64;
    Traffic {
        network: rings,
        operations: probes,
        arrivals_per_operation: 1,
        is_due: &|probe, elapsed, _| probe as f64 <= elapsed.as_secs_f64() * probes_per_second,
        start: &|node, probe, buffer| node.send(mix(!probe) as usize % LINKS, Packet::Ping, buffer),
    }
    .run()
}

/// Writes or probes. An arrival is a delivered write or an answered probe.
struct Traffic<'a> {
    network: &'a Network,
    operations: u64,
    arrivals_per_operation: u64,
    /// Whether an operation may start, given its number, the elapsed time and the arrivals so far.
    is_due: &'a (dyn Fn(u64, Duration, u64) -> bool + Sync),
    /// Sends an operation's first packets.
    start: &'a (dyn Fn(&Node, u64, &mut Buffer) + Sync),
}

impl Traffic<'_> {
    fn run(&self) -> Duration {
        let threads = rumormill_coordinator::cores().min(self.network.nodes.len());
        let arrived = &AtomicU64::new(0);
        let ready = &Barrier::new(threads);

        thread::scope(|scope| {
            let spawn = |first: usize| {
                scope.spawn(move || {
                    let mut worker =
                        Worker::new(self.network.nodes.iter().skip(first).step_by(threads).collect());
                    ready.wait();
                    let began = thread_cpu_time();
                    self.drive(&mut worker, (first as u64..self.operations).step_by(threads), arrived);
                    thread_cpu_time() - began
                })
            };

            let workers: Vec<_> = (0..threads).map(spawn).collect();
            workers.into_iter().map(|worker| worker.join().expect("no packet is lost")).sum()
        })
    }

    fn drive(&self, worker: &mut Worker<'_>, operations: impl Iterator<Item = u64>, arrived: &AtomicU64) {
        let mut operations = operations.peekable();
        let began = Instant::now();
        let mut last_arrival = Duration::ZERO;
        let mut known = 0;

        while known < self.operations * self.arrivals_per_operation {
            let elapsed = began.elapsed();
            while let Some(number) = operations.next_if(|&number| (self.is_due)(number, elapsed, known)) {
                (self.start)(
                    worker.nodes[mix(number) as usize % worker.nodes.len()],
                    number,
                    &mut worker.buffer,
                );
            }

            let new = worker.poll();
            let all = arrived.fetch_add(new, Relaxed) + new;
            if std::mem::replace(&mut known, all) < all {
                last_arrival = elapsed;
            }
            assert!(
                elapsed - last_arrival < MAX_SILENCE,
                "the kernel dropped a packet: raise net.core.rmem_max"
            );
        }
    }
}

/// The nodes of one thread.
struct Worker<'a> {
    nodes: Vec<&'a Node>,
    epoll: Epoll,
    /// By node and link, the writes since the last acknowledgment.
    unacknowledged: Vec<[u8; LINKS]>,
    buffer: Buffer,
}

impl<'a> Worker<'a> {
    fn new(nodes: Vec<&'a Node>) -> Self {
        let epoll = Epoll::new(EpollCreateFlags::empty()).expect("a descriptor is left");
        for (index, node) in (0..).zip(&nodes) {
            epoll
                .add(&node.socket, EpollEvent::new(EpollFlags::EPOLLIN, index))
                .expect("the socket is new to it");
        }
        Self { unacknowledged: vec![[0; LINKS]; nodes.len()], nodes, epoll, buffer: [0; size_of::<Buffer>()] }
    }

    /// Waits for packets, handles one per readable node, and returns the number of arrivals.
    fn poll(&mut self) -> u64 {
        let mut events = [EpollEvent::empty(); EVENTS_PER_WAIT];
        // The wait can fail with EINTR.
        let count = self.epoll.wait(&mut events, WAIT_MS).unwrap_or(0);
        events[..count].iter().map(|event| self.handle_packet(event.data() as usize)).sum()
    }

    fn handle_packet(&mut self, index: usize) -> u64 {
        let node = self.nodes[index];
        let buffer = &mut self.buffer;
        let (packet, link) = node.receive(buffer);

        match packet {
            Packet::Ping => node.send(link, Packet::Ack, buffer),
            Packet::Ack => node.send(link, Packet::QuicAck, buffer),
            Packet::QuicAck => {}
            Packet::Write => {
                for other in (0..node.links.len()).filter(|&other| other != link) {
                    node.send(other, Packet::Write, buffer);
                }
                let unacknowledged = &mut self.unacknowledged[index][link];
                *unacknowledged = (*unacknowledged + 1) % WRITES_PER_ACK;
                if *unacknowledged == 0 {
                    node.send(link, Packet::QuicAck, buffer);
                }
            }
        }

        u64::from(matches!(packet, Packet::Ack | Packet::Write))
    }
}

fn thread_cpu_time() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}
