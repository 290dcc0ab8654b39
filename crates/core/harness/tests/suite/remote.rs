//! A [`Clockwork`] at a distance. The runner must get the same metrics from it as from a near one.

use std::{collections::VecDeque, net::SocketAddr, time::Duration};

use rumormill_harness::{
    Action, BootedCluster, Capabilities, Cluster, ClusterError, CounterSnapshot, Inspection,
    MeasurementSchedule, RemoteCluster, Silent, TimedEvent,
};
use rumormill_metrics::VariantResult;
use rumormill_protocol::{NodeId, Time};
use rumormill_scenario::Scenario;

use crate::{fake_cluster::Clockwork, runner::scenario};

/// The time of a message in one direction.
const ONE_WAY: Duration = Duration::from_millis(400);

/// The time that one poll waits.
const POLL: Duration = Duration::from_millis(20);

/// The reports about this time of the measured phase are held up, for longer than actions are sent ahead.
const HELD_UP_AT: Duration = Duration::from_secs(8);
const HELD_UP_FOR: Duration = Duration::from_secs(6);

/// The nodes run until the time of the reports, which is behind the clock.
struct Distant {
    nodes: Box<Clockwork>,
    clock: Time,
    held_up_at: Time,
    actions: VecDeque<(Time, NodeId, Action)>,
    events: Vec<TimedEvent>,
}

impl RemoteCluster for Distant {
    fn clock(&self) -> Time {
        self.clock
    }

    fn latency(&self) -> Duration {
        ONE_WAY + POLL
    }

    fn schedule_queries(&mut self, measurement_schedule: &MeasurementSchedule) {
        self.held_up_at = measurement_schedule.measured.start + HELD_UP_AT;
    }

    fn await_connections(&mut self) {}

    fn has_lost_agent(&self) -> bool {
        false
    }

    fn poll_reports(&mut self, until: Time) -> bool {
        let sent_at = if until > self.held_up_at { until.max(self.held_up_at + HELD_UP_FOR) } else { until };
        let has_arrived = self.clock >= sent_at + ONE_WAY;
        if !has_arrived {
            self.clock += POLL;
        }
        has_arrived
    }

    fn sampled_at(&self) -> Time {
        self.now()
    }
}

impl Cluster for Distant {
    fn addresses(&self) -> Vec<SocketAddr> {
        self.nodes.addresses()
    }

    fn capabilities(&self) -> Capabilities {
        self.nodes.capabilities()
    }

    fn now(&self) -> Time {
        self.nodes.now()
    }

    fn advance_to(&mut self, until: Time) -> Result<(), ClusterError> {
        while !self.poll_reports(until) {}
        let due = self.actions.partition_point(|(at, ..)| *at < until);
        for (at, node, action) in self.actions.drain(..due) {
            self.nodes.advance_to(at)?;
            self.nodes.drain_events(&mut |event| self.events.push(event));
            self.nodes.act(node, action)?;
        }
        self.nodes.advance_to(until)
    }

    fn act(&mut self, _: NodeId, action: Action) -> Result<(), ClusterError> {
        panic!("{action:?} has no time, so it would come late")
    }

    fn remote(&mut self) -> Option<&mut dyn RemoteCluster> {
        Some(self)
    }

    fn act_at(&mut self, at: Time, node: NodeId, action: Action) -> Result<(), ClusterError> {
        assert!(at >= self.clock + ONE_WAY, "{action:?} leaves at {:?}, too late for {at:?}", self.clock);
        self.actions.push_back((at, node, action));
        Ok(())
    }

    fn drain_events(&mut self, into: &mut dyn FnMut(TimedEvent)) {
        self.events.drain(..).for_each(&mut *into);
        self.nodes.drain_events(into);
    }

    fn snapshot(&mut self) -> Result<CounterSnapshot, ClusterError> {
        self.nodes.snapshot()
    }

    fn inspect(&mut self, members: &[NodeId], writers: &[NodeId]) -> Result<Vec<Inspection>, ClusterError> {
        self.nodes.inspect(members, writers)
    }
}

fn measure(scenario: &Scenario, cluster: &mut dyn Cluster) -> VariantResult {
    let mut progress = Silent;
    let mut booted = BootedCluster::boot(scenario, cluster, &[], &mut progress).expect("clockwork boots");
    booted.measure(scenario, "delta", "clockwork").expect("clockwork goes on").0
}

#[test]
fn distance_and_late_reports_change_no_metric() {
    let faults = r#"{at = "10s", kind = "crash", nodes = [3]}, {at = "11s", kind = "restart", for = "5s", nodes = [4]},
                    {at = "12s", kind = "pause", for = "3s", nodes = [5]}"#;
    let scenario = scenario("warm", &faults.replace('\n', " "));
    let near = measure(&scenario, Clockwork::new(10).as_mut());
    let mut distant = Distant {
        nodes: Clockwork::new(10),
        clock: Time::ZERO,
        held_up_at: Time(u64::MAX),
        actions: VecDeque::new(),
        events: Vec::new(),
    };
    let far = measure(&scenario, &mut distant);
    assert!(near.convergence.writes > 100 && near.detection.failures == 1 && near.faults.len() == 3);
    assert_eq!(far.convergence.pairs_us, near.convergence.pairs_us);
    assert_eq!(far.convergence.t100_us, near.convergence.t100_us);
    assert_eq!((far.detection, far.faults), (near.detection, near.faults));
    assert_eq!((far.churn, far.throughput), (near.churn, near.throughput));
}
