//! Checks that sending events through agents' reports changes no metric.

use std::{collections::VecDeque, net::SocketAddr, ops::Range, time::Duration};

use rumormill_coordinator::{
    Action, BootedCluster, Cluster, CounterSnapshot, DeliveryBatch, Inspection, MeasurementSchedule,
    NoProgress, Registry, RemoteCluster, Settling, StateQuery, StateReport, TimedEvent, network,
};
use rumormill_fleet::{EventQueue, encode_report};
use rumormill_protocol::{Dot, Error, Event, NodeId, Time, mix};
use rumormill_results::{MetricGroup, Run, metric};
use rumormill_scenario::Case;
use rumormill_sim::{Template, Threads, address, cluster};

const NODES_PER_AGENT: usize = 7;

/// A simulation that the runner treats as a remote cluster.
struct SimulatedFleet {
    nodes: Box<dyn Cluster>,
    actions: VecDeque<(Time, NodeId, Action)>,
    /// One per agent. Without any, events go directly to the runner.
    queues: Vec<EventQueue>,
    direct_events: Vec<TimedEvent>,
    uses_batches: bool,
}

impl RemoteCluster for SimulatedFleet {
    fn clock(&self) -> Time {
        self.now()
    }

    fn latency(&self) -> Duration {
        Duration::from_millis(1)
    }

    fn schedule_queries(&mut self, _: &MeasurementSchedule) {}

    fn poll_reports(&mut self, _: Time) -> bool {
        true
    }

    fn drain_batches(&mut self) -> Vec<DeliveryBatch> {
        self.queues.iter_mut().flat_map(|queue| queue.drain_batches(self.nodes.now())).collect()
    }

    fn begin_lag(&mut self) {}

    fn await_connections(&mut self) {}

    fn has_lost_agent(&self) -> bool {
        false
    }

    fn sampled_at(&self) -> Time {
        self.now()
    }
}

impl Cluster for SimulatedFleet {
    fn addresses(&self) -> Vec<SocketAddr> {
        self.nodes.addresses()
    }

    fn now(&self) -> Time {
        self.nodes.now()
    }

    fn advance_to(&mut self, until: Time) -> Result<(), Error> {
        let due = self.actions.partition_point(|(at, ..)| *at < until);
        for (at, node, action) in self.actions.drain(..due) {
            self.nodes.advance_to(at)?;
            self.nodes.act(node, action)?;
        }
        self.nodes.advance_to(until)
    }

    fn act(&mut self, node: NodeId, action: Action) -> Result<(), Error> {
        self.nodes.act(node, action)
    }

    fn remote(&mut self) -> Option<&mut dyn RemoteCluster> {
        Some(self)
    }

    fn schedule_action(&mut self, at: Time, node: NodeId, action: Action) -> Result<(), Error> {
        self.actions.push_back((at, node, action));
        Ok(())
    }

    fn drain_events(&mut self, into: &mut dyn FnMut(TimedEvent)) {
        // Agents report whole microseconds and no senders.
        self.nodes.drain_events(&mut |event| {
            self.direct_events.push(timed(event.at.nanos().div_ceil(1_000), event.node.0, event.event));
        });

        let now = self.now();
        for (agent, queue) in self.queues.iter_mut().enumerate() {
            let ahead = Duration::from_secs(1_000) * agent as u32;
            let own =
                self.direct_events.extract_if(.., |event| event.node.index() / NODES_PER_AGENT == agent);
            let events: Vec<_> = own.map(|event| TimedEvent { at: event.at + ahead, ..event }).collect();
            for part in encode_report(&events, self.uses_batches).expect("events can be encoded") {
                queue.push(&part, ahead.as_nanos() as i64, Time::ZERO).expect("the report is valid");
            }
            queue.drain_events(now).for_each(&mut *into);
        }
        self.direct_events.extract_if(.., |event| event.at < now).for_each(into);
    }

    fn snapshot(&mut self) -> Result<CounterSnapshot, Error> {
        self.nodes.snapshot()
    }

    fn inspect(&mut self, members: &[NodeId], writers: &[NodeId]) -> Result<Vec<Inspection>, Error> {
        self.nodes.inspect(members, writers)
    }

    fn query_state(&mut self, query: &StateQuery) -> Result<StateReport, Error> {
        self.nodes.query_state(query)
    }
}

fn timed(at_us: u64, node: u32, event: Event) -> TimedEvent {
    TimedEvent { at: Time(at_us * 1_000), node: NodeId(node), event }
}

fn random_scenario(registry: &Registry, seed: u64) -> Case {
    let mut state = seed;
    let mut below = |limit: u64| {
        state = mix(state.wrapping_add(1));
        state % limit
    };

    // Some scenarios need enough deliveries for the recorder to evict writes.
    let rate = if seed.is_multiple_of(10) { 400 } else { 5 + below(40) };
    let text = format!(
        r#"
        seed = {seed}
        node.sync = "{sync}"
        cluster = {{ nodes = {nodes}, keys_per_node = 2 }}
        network = {{ latency = "{latency_ms}ms", loss = 0.0{loss_percent} }}
        phases = {{ warm_up = "2s", measure = "10s", cool_down = "20s" }}
        fault = [
            {{ at = "{crash_ms}ms", kind = "crash", nodes = 2 }},
            {{ at = "{fault_ms}ms", kind = "{kind}", for = "{fault_duration_ms}ms", nodes = 3 }},
        ]
        [workload]
        writes_per_second = {rate}.0
        write_bytes = 16
        joins_per_second = 0.{churn}
        leaves_per_second = 0.{churn}
        hot_keys = {hot_keys}
        "#,
        sync = ["full", "digest", "delta", "delta-push", "delta-tree", "rumor"][below(6) as usize],
        nodes = 15 + below(20),
        latency_ms = 1 + below(60),
        loss_percent = below(3),
        crash_ms = below(9_000),
        fault_ms = below(6_000),
        kind = ["restart", "restart", "pause", "partition"][below(4) as usize],
        fault_duration_ms = 50 + below(3_000),
        churn = below(6),
        hot_keys = u8::from(seed % 10 == 1),
    );
    let mut builder = registry.builder();
    builder.apply_preset("idle").expect("a preset");
    builder.set("clock=real").expect("a clock");
    builder.overlay(&text).expect("the keys exist");
    builder.finish().expect("the scenario is valid")
}

fn measure(registry: &Registry, scenario: &Case, agents: usize) -> Run {
    let factory = registry.named(&scenario.protocol).expect("the protocol exists");
    let links = factory.limits(scenario).expect("the limits are valid");
    let make = factory.nodes(scenario);
    let nodes = scenario.total_nodes();
    let addresses = (0..nodes as u32).map(|node| address(scenario.network.ip, NodeId(node))).collect();
    let idle_timeout = links.quic_idle_timeout();
    let template = Template::new(scenario.run.seed, make, addresses, links, idle_timeout, network(scenario));

    let ranges = (0..agents).map(|agent| agent * NODES_PER_AGENT..(agent + 1) * NODES_PER_AGENT);
    let mut fleet = SimulatedFleet {
        nodes: cluster(nodes, Threads::Exactly(1), template),
        actions: VecDeque::new(),
        queues: ranges.map(EventQueue::new).collect(),
        direct_events: Vec::new(),
        uses_batches: DeliveryBatch::is_allowed(scenario),
    };
    let mut progress = NoProgress;
    let mut booted = BootedCluster::boot(scenario, Settling::UntilSteady, &mut fleet, &mut progress)
        .expect("boot succeeds");
    booted.measure(scenario).expect("the run succeeds")
}

/// The metrics that come from events. Fractions are rounded because they depend on the order of summation.
fn event_metrics(mut run: Run) -> String {
    run.discard(|row| {
        matches!(row.group, MetricGroup::Machine | MetricGroup::Bandwidth)
            || row == metric::DELIVERIES_PER_CPU
    });
    format!(
        "{:#.9?}",
        (run.metrics, run.samples, run.details.faults, run.details.zones, run.recording.windows)
    )
}

#[test]
fn random_scenarios_have_the_same_metrics_through_agents() {
    assert_same_metrics(0..8);
}

#[test]
#[ignore = "slow: simulates many runs"]
fn more_random_scenarios_have_the_same_metrics_through_agents() {
    assert_same_metrics(8..50);
}

fn assert_same_metrics(seeds: Range<u64>) {
    let registry = Registry::new([rumormill_node::all()]);
    let mut has_superseded_writes = false;
    let mut has_catch_up = false;
    for seed in seeds {
        let scenario = random_scenario(&registry, seed);
        let direct = measure(&registry, &scenario, 0);
        let reported = measure(&registry, &scenario, scenario.total_nodes().div_ceil(NODES_PER_AGENT));
        has_superseded_writes |= direct.metrics.or_zero(metric::SUPERSEDED) > 0.0;
        has_catch_up |= direct.metrics.has(metric::CATCH_UP);
        assert!(direct.recording.histograms == reported.recording.histograms, "seed {seed}");

        for (direct, reported) in event_metrics(direct).lines().zip(event_metrics(reported).lines()) {
            assert_eq!(direct, reported, "seed {seed}");
        }
    }
    assert!(has_superseded_writes && has_catch_up);
}

/// Deliveries of one write to nodes 200 to 1,199, `gap_us` apart.
fn deliveries(gap_us: u64) -> Vec<TimedEvent> {
    let event = Event::Applied(Dot { writer: NodeId(3), counter: 1 << 40 });
    (200..1_200).map(|node| timed(u64::from(node) * gap_us, node, event)).collect()
}

#[test]
fn deliveries_arrive_unchanged_on_either_side_of_the_watermark() {
    for gap_us in [1, 65_535, 65_536] {
        let events = deliveries(gap_us);
        let mut queue = EventQueue::new(200..1_200);
        for part in encode_report(&events, true).expect("events can be encoded") {
            queue.push(&part, 0, Time::ZERO).expect("the report is valid");
        }

        for (end, expected) in [(events[400].at, &events[..400]), (Time(u64::MAX), &events[400..])] {
            let drained: Vec<_> = queue.drain_batches(end).iter().flat_map(DeliveryBatch::events).collect();
            assert_eq!(drained, expected);
        }
    }
}

#[test]
fn reports_are_compact_and_untrusted() {
    let part = encode_report(&deliveries(500), true).expect("events can be encoded").concat();
    assert!(part.len() < 3_100, "{} bytes for 1,000 deliveries", part.len());
    assert!(EventQueue::new(200..1_199).push(&part, 0, Time::ZERO).is_none(), "one node is another agent's");

    for index in 0..200 {
        let mut queue = EventQueue::new(200..1_200);
        assert!(queue.push(&part[..index], 0, Time::ZERO).is_none(), "the report is truncated");

        // Huge varints must not cause a panic.
        for length in 1..10 {
            queue.push(&[&part[..index], &vec![0xff; length], &part[index..]].concat(), i64::MIN, Time::ZERO);
        }
    }
}
