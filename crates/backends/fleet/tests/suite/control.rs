//! Tests the coordinator and agents over pipes with a stub cluster, covering clock offsets and lost agents.

use std::{
    io,
    net::SocketAddr,
    sync::{Arc, mpsc},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use expect_test::expect;
use rumormill_coordinator::{
    Action, Cluster, CounterSnapshot, Inspection, NodeSnapshot, RemoteCluster, TimedEvent, TransportSetup,
};
use rumormill_fleet::{
    AgentOptions, AgentPipe, AgentSetup, AgentSpawner, FleetCluster, FleetSpec, LaunchParams, NodeHost, serve,
};
use rumormill_local::BoundSockets;
use rumormill_node::NodeSettings;
use rumormill_protocol::{Command, Dot, Error, Event, NodeId, Status, Time};
use rumormill_scenario::{Case, Protocols, RUMORMILL, ScenarioBuilder};

/// Longer than any step takes, even on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The scheduler lag that a stub reports once one of its nodes has crashed.
const CRASH_LAG: Duration = Duration::from_micros(400);

const VERSION: &str = "rumormill under test";

fn protocols() -> Protocols {
    let mut protocols = Protocols::default();
    protocols.add::<NodeSettings>(RUMORMILL);
    protocols
}

fn scenario() -> String {
    let mut builder = ScenarioBuilder::new(protocols());
    builder.apply_preset("idle").expect("a preset");
    builder.overlay("clock = 'real'\ncluster.nodes = 5").expect("valid settings");
    builder.finish().expect("a scenario").to_toml()
}

/// A cluster whose nodes only report the actions that they get, such as writes.
struct StubCluster {
    epoch: Instant,
    first: u32,
    nodes: u32,
    events: Vec<TimedEvent>,
    crashed: Vec<bool>,
    /// Receives the node and the time of each write. All agents of the test use the same clock.
    truth: mpsc::Sender<(NodeId, Instant)>,
}

impl Cluster for StubCluster {
    fn addresses(&self) -> Vec<SocketAddr> {
        Vec::new()
    }

    fn transport_setup(&self) -> TransportSetup {
        TransportSetup { crypto_provider: Some("none".into()), ..TransportSetup::default() }
    }

    fn now(&self) -> Time {
        Time::ZERO + self.epoch.elapsed()
    }

    fn advance_to(&mut self, _: Time) -> Result<(), Error> {
        Ok(())
    }

    fn act(&mut self, node: NodeId, action: Action) -> Result<(), Error> {
        let now = Instant::now();
        let at = Time::ZERO + (now - self.epoch);
        let dot = Dot { writer: node, counter: self.events.len() as u64 + 1 };

        match action {
            Action::Restart { .. } => return Err(Error::failed("this exited unexpectedly")),
            Action::Crash => self.crashed[(node.0 - self.first) as usize] = true,
            Action::Command(Command::Put { request_id, .. }) => {
                self.events.push(TimedEvent { at, node, event: Event::Wrote { request_id, dot } });
                // Most tests drop the receiver.
                let _ = self.truth.send((node, now));
            }
            _ => {}
        }
        Ok(())
    }

    fn drain_events(&mut self, into: &mut dyn FnMut(TimedEvent)) {
        self.events.drain(..).for_each(into);
    }

    fn snapshot(&mut self) -> Result<CounterSnapshot, Error> {
        let node = |&crashed: &bool| {
            let mut node = NodeSnapshot { crashed, alive: 5, ..NodeSnapshot::default() };
            node.traffic_counters.packets = 7;
            node
        };
        let mut snapshot =
            CounterSnapshot { nodes: self.crashed.iter().map(node).collect(), ..CounterSnapshot::default() };
        if self.crashed.contains(&true) {
            snapshot.lag.record(CRASH_LAG);
        }
        Ok(snapshot)
    }

    fn inspect(&mut self, members: &[NodeId], _: &[NodeId]) -> Result<Vec<Inspection>, Error> {
        let inspection = |number: u32| Inspection {
            node: NodeId(self.first + number),
            statuses: vec![Status::Alive; members.len()],
            generations: vec![0; members.len()],
            versions: Vec::new(),
        };
        Ok((0..self.nodes).map(inspection).collect())
    }
}

struct StubNodeHost {
    setup: Option<AgentSetup>,
    rejects: bool,
    protocols: Protocols,
    truth: mpsc::Sender<(NodeId, Instant)>,
}

impl Default for StubNodeHost {
    fn default() -> Self {
        Self { setup: None, rejects: false, protocols: protocols(), truth: mpsc::channel().0 }
    }
}

impl NodeHost for StubNodeHost {
    fn protocols(&self) -> &Protocols {
        &self.protocols
    }

    fn check(&self, _: &AgentSetup, _: &Case) -> Result<(), Error> {
        if self.rejects {
            return Err(Error::input("there is no room here"));
        }
        Ok(())
    }

    fn prepare(
        &mut self,
        setup: &AgentSetup,
        scenario: &Case,
        sockets: BoundSockets,
    ) -> Result<Vec<SocketAddr>, Error> {
        assert_eq!(scenario.cluster.nodes, 5);
        assert_eq!(sockets.addresses()[0].ip(), scenario.network.ip.loopback());
        self.setup = Some(setup.clone());
        Ok((0..setup.nodes)
            .map(|node| SocketAddr::from(([127, 0, 0, 1], 1_000 + (setup.first + node) as u16)))
            .collect())
    }

    fn launch(&mut self, launch: LaunchParams) -> Result<Box<dyn Cluster>, Error> {
        let ports: Vec<u16> = launch.address_book.iter().map(SocketAddr::port).collect();
        assert_eq!(ports, [1_000, 1_001, 1_002, 1_003, 1_004], "the address book has all nodes");
        let AgentSetup { first, nodes, .. } =
            self.setup.take().ok_or_else(|| Error::input("prepare comes first"))?;
        let crashed = vec![false; nodes as usize];
        let truth = self.truth.clone();
        Ok(Box::new(StubCluster { epoch: Instant::now(), first, nodes, events: Vec::new(), crashed, truth }))
    }
}

type Agent = JoinHandle<Result<(), Error>>;

/// Starts an agent in a thread, and returns the coordinator's end of its connection.
fn start(options: AgentOptions, mut hosting: StubNodeHost) -> (AgentPipe, Agent) {
    let (agent_input, input) = io::pipe().expect("a pipe");
    let (output, agent_output) = io::pipe().expect("a pipe");
    let agent = thread::spawn(move || serve(&options, &mut hosting, agent_input, agent_output));
    (AgentPipe { input: Box::new(input), output: Box::new(output), process: None }, agent)
}

fn options() -> AgentOptions {
    AgentOptions { version: VERSION.into(), idle_timeout: TIMEOUT, clock_ahead: Duration::ZERO }
}

/// Waits for an agent to exit and returns its result.
fn ended(agent: Agent) -> Result<(), Error> {
    let begun = Instant::now();
    while !agent.is_finished() {
        assert!(begun.elapsed() < TIMEOUT, "the agent did not end");
        thread::sleep(Duration::from_millis(1));
    }
    agent.join().expect("no panic")
}

fn launch(agents: Vec<AgentPipe>) -> Result<FleetCluster, Error> {
    let spec = FleetSpec {
        inputs: Vec::new(),
        version: VERSION.into(),
        protocol: "rumormill".into(),
        scenario: scenario(),
        shards: 1,
        nodes: 5,
        host: None,
        wait: TIMEOUT,
        will_never_start: Box::new(|| false),
        interrupted: Arc::new(|| false),
        log: |_| {},
    };

    let starts = agents.into_iter().map(Some).map(|mut pipe| AgentSpawner {
        name: "here".into(),
        uses_ssh_login: false,
        start: Box::new(move || pipe.take().ok_or_else(|| Error::input("it starts once"))),
    });
    FleetCluster::launch(starts.collect(), &spec, &mut |_| {})
}

/// Waits for this number of events.
fn events(fleet: &mut FleetCluster, number: usize) -> Vec<TimedEvent> {
    let begun = Instant::now();
    let mut events = Vec::new();
    while events.len() < number {
        assert!(begun.elapsed() < TIMEOUT, "only {} of {number} events arrived", events.len());
        fleet.advance_to(fleet.now() + Duration::from_millis(10)).expect("the run continues");
        fleet.drain_events(&mut |event| events.push(event));
    }
    events
}

fn put() -> Action {
    Action::Command(Command::Put { request_id: 1, key: "k0".into(), value: [1].as_slice().into() })
}

#[test]
fn an_agent_exits_when_it_loses_the_coordinator() {
    let begun = Instant::now();
    let idle_timeout = Duration::from_secs(2);
    let (silent, abandoned) = start(AgentOptions { idle_timeout, ..options() }, StubNodeHost::default());
    let (closed, disconnected) = start(options(), StubNodeHost::default());

    drop(closed);
    assert!(ended(disconnected).is_err_and(|error| error.message.starts_with("lost the connection")));
    assert!(ended(abandoned).is_err_and(|error| error.message.starts_with("lost the connection")));
    assert!(begun.elapsed() >= idle_timeout);
    drop(silent);
}

#[test]
fn actions_on_a_fleet_take_effect_on_time() {
    let ahead = Duration::from_secs(7_200);
    let (pipes, agents): (Vec<_>, Vec<_>) = [Duration::ZERO, ahead]
        .map(|clock_ahead| start(AgentOptions { clock_ahead, ..options() }, StubNodeHost::default()))
        .into_iter()
        .unzip();
    let mut fleet = launch(pipes).expect("both agents connect");
    assert_eq!(fleet.nodes(), 5);
    assert_eq!(fleet.transport_setup().crypto_provider.as_deref(), Some("none"));

    let due = fleet.clock() + Duration::from_millis(300);
    for node in 0..5 {
        fleet.schedule_action(due, NodeId(node), put()).expect("the run continues");
    }
    fleet.act(NodeId(4), Action::Crash).expect("the run continues");

    let mut events = events(&mut fleet, 5);
    events.sort_by_key(|event| event.node);
    assert_eq!(events.iter().map(|event| event.node.0).collect::<Vec<_>>(), [0, 1, 2, 3, 4]);

    let snapshot = fleet.snapshot().expect("the run continues");
    let report = fleet.fleet().expect("a fleet");
    let uncertainty = Duration::from_micros(report.time_uncertainty_us + 1);
    let late = Duration::from_micros(report.action_delay_us_max);
    for event in &events {
        // One agent's clock is two hours ahead. Corrected event times are never too early, and late only by
        // the delay of the action.
        assert!(event.at + uncertainty >= due, "{event:?} was due at {due:?}, {report:?}");
        assert!(event.at <= due + Duration::from_secs(2) + late, "{event:?} was due at {due:?}");
    }

    let crashed: Vec<_> = snapshot.nodes.iter().map(|node| node.crashed).collect();
    assert_eq!(crashed, [false, false, false, false, true]);
    assert!(snapshot.nodes.iter().all(|node| node.traffic_counters.packets == 7));
    let inspections = fleet.inspect(&[NodeId(0), NodeId(3)], &[]).expect("the run continues");
    assert_eq!(inspections.iter().map(|inspection| inspection.node.0).collect::<Vec<_>>(), [0, 1, 2, 3, 4]);

    let offsets: Vec<_> = report.agents.iter().map(|agent| agent.clock[0].offset_us).collect();
    let difference = offsets[0].abs_diff(offsets[1]);
    assert!(difference.abs_diff(7_200_000_000) < 1_000_000, "expected two hours: {offsets:?}");
    assert_eq!(
        report.agents.iter().map(|agent| (agent.first_node, agent.nodes)).collect::<Vec<_>>(),
        [(0, 2), (2, 3)]
    );

    Box::new(fleet).shut_down();
    for agent in agents {
        ended(agent).expect("the run ended");
    }
}

/// All agents and this test use the same clock, so the true time of each write is known. One agent's clock is
/// 250 ms ahead. The corrected times must still be within the stated uncertainty.
#[test]
fn a_clock_offset_is_corrected_within_the_stated_uncertainty() {
    // An agent finds its cluster's time zero by reading two clocks, which adds up to this much error.
    const ORIGIN_ERROR: Duration = Duration::from_micros(20);

    let (truth, writes) = mpsc::channel();
    let (pipes, agents): (Vec<_>, Vec<_>) = [0, 250]
        .map(|ahead| {
            let options = AgentOptions { clock_ahead: Duration::from_millis(ahead), ..options() };
            start(options, StubNodeHost { truth: truth.clone(), ..StubNodeHost::default() })
        })
        .into_iter()
        .unzip();
    let mut fleet = launch(pipes).expect("both agents connect");

    let mut seen = Vec::new();
    for round in 1..=8 {
        (0..5).for_each(|node| fleet.act(NodeId(node), put()).expect("the run continues"));
        seen.extend(events(&mut fleet, 5));
        assert_eq!(seen.len(), 5 * round);
    }

    let before = Instant::now();
    let now = fleet.clock();
    let after = Instant::now();
    let report = fleet.fleet().expect("a fleet");
    let stated = Duration::from_micros(report.time_uncertainty_us);
    assert!(
        stated < Duration::from_millis(125),
        "the uncertainty must be smaller than the offset: {stated:?}"
    );

    let allowed = stated + (after - before) + ORIGIN_ERROR;
    let mut writes: Vec<_> = writes.try_iter().collect();
    for event in seen {
        let position = writes.iter().position(|&(node, _)| node == event.node).expect("the write was made");
        let (_, at) = writes.remove(position);
        // Times are rounded to whole microseconds.
        let reported_age = (now - event.at).as_secs_f64();
        let true_age = (before - at).as_secs_f64();
        assert!(
            (reported_age - true_age).abs() <= allowed.as_secs_f64(),
            "{event:?} is {reported_age} s old instead of {true_age} s"
        );
    }

    let offsets: Vec<_> = report.agents.iter().map(|agent| agent.clock[0].offset_us).collect();
    assert!(
        offsets[0].abs_diff(offsets[1]).abs_diff(250_000) < 100_000,
        "expected an offset of 250 ms: {offsets:?}"
    );

    Box::new(fleet).shut_down();
    for agent in agents {
        ended(agent).expect("the run ended");
    }
}

#[test]
fn agents_that_cannot_take_part_are_reported() {
    let reason = |options, hosting| {
        let (pipe, agent) = start(options, hosting);
        let why = launch(vec![pipe]).err().expect("launch should fail").to_string();
        // The agent was either told to exit or disconnected.
        let _ = ended(agent);
        why
    };

    let full = reason(options(), StubNodeHost { rejects: true, ..StubNodeHost::default() });
    assert!(full.contains("there is no room here"), "{full}");

    let other =
        reason(AgentOptions { version: "rumormill 9.9".into(), ..options() }, StubNodeHost::default());
    expect![[r#"
        cannot start 1 of 1 agents: here: the agent is rumormill 9.9, but the coordinator is rumormill under test
        hint: use the same build on all hosts"#]].assert_eq(&other);
}

#[test]
fn lag_outside_the_measured_phase_is_attributed_to_its_agent() {
    let (pipes, agents): (Vec<_>, Vec<_>) =
        [(), ()].map(|()| start(options(), StubNodeHost::default())).into_iter().unzip();
    let mut fleet = launch(pipes).expect("both agents connect");

    fleet.remote().expect("a fleet is remote").begin_lag();
    fleet.act(NodeId(4), Action::Crash).expect("the node exists");
    fleet.snapshot().expect("both agents answer");

    let report = fleet.fleet().expect("a fleet");
    let lags: Vec<_> =
        report.agents.iter().map(|agent| Duration::from_micros(agent.scheduler_lag_us.p99)).collect();
    assert_eq!(lags, [Duration::ZERO, CRASH_LAG]);

    Box::new(fleet).shut_down();
    for agent in agents {
        ended(agent).expect("agent should exit cleanly");
    }
}

#[test]
fn a_fleet_still_answers_after_the_loss_of_an_agent() {
    let (pipes, agents): (Vec<_>, Vec<_>) =
        [(), ()].map(|()| start(options(), StubNodeHost::default())).into_iter().unzip();
    let mut fleet = launch(pipes).expect("both agents connect");

    // The first agent's cluster fails at its next action.
    fleet.act(NodeId(0), Action::Restart { address_changes: 0 }).expect("the node exists");
    assert_eq!(fleet.snapshot().expect("last snapshot should be available").nodes.len(), 5);

    let report = fleet.fleet().expect("a fleet");
    assert!(report.agents[0].lost);
    assert!(!report.agents[1].lost);

    Box::new(fleet).shut_down();
    for agent in agents {
        ended(agent).expect("agent should exit cleanly");
    }
}
