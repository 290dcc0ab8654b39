//! Checks that a [`FakeCluster`] behind a slow control connection yields the same metrics as a local one.

use std::{collections::VecDeque, net::SocketAddr, time::Duration};

use rumormill_coordinator::{
    Action, BootedCluster, Cluster, CounterSnapshot, DeliveryBatch, Inspection, MeasurementSchedule,
    NoProgress, RemoteCluster, Settling, TimedEvent,
};
use rumormill_protocol::{Error, NodeId, Time};
use rumormill_results::{Run, metric};
use rumormill_scenario::Case;

use crate::{fake_cluster::FakeCluster, runner::scenario};

/// One-way latency of the control connection.
const ONE_WAY: Duration = Duration::from_millis(400);

/// How long each poll waits.
const POLL: Duration = Duration::from_millis(20);

/// Reports stall at this point in the measured phase.
const STALL_AT: Duration = Duration::from_secs(8);
const STALL_FOR: Duration = Duration::from_secs(6);

/// The wrapped cluster only advances to the report watermark, which trails `clock`.
struct FakeRemote {
    nodes: Box<FakeCluster>,
    clock: Time,
    stall_at: Time,
    actions: VecDeque<(Time, NodeId, Action)>,
    events: Vec<TimedEvent>,
}

impl RemoteCluster for FakeRemote {
    fn clock(&self) -> Time {
        self.clock
    }

    fn latency(&self) -> Duration {
        ONE_WAY + POLL
    }

    fn schedule_queries(&mut self, measurement_schedule: &MeasurementSchedule) {
        self.stall_at = measurement_schedule.measured.start + STALL_AT;
    }

    fn drain_batches(&mut self) -> Vec<DeliveryBatch> {
        Vec::new()
    }

    fn begin_lag(&mut self) {}

    fn await_connections(&mut self) {}

    fn has_lost_agent(&self) -> bool {
        false
    }

    fn poll_reports(&mut self, until: Time) -> bool {
        let sent_at = if until > self.stall_at { until.max(self.stall_at + STALL_FOR) } else { until };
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

impl Cluster for FakeRemote {
    fn addresses(&self) -> Vec<SocketAddr> {
        self.nodes.addresses()
    }

    fn now(&self) -> Time {
        self.nodes.now()
    }

    fn advance_to(&mut self, until: Time) -> Result<(), Error> {
        while !self.poll_reports(until) {}
        let due = self.actions.partition_point(|(at, ..)| *at < until);
        for (at, node, action) in self.actions.drain(..due) {
            self.nodes.advance_to(at)?;
            self.nodes.drain_events(&mut |event| self.events.push(event));
            self.nodes.act(node, action)?;
        }
        self.nodes.advance_to(until)
    }

    fn act(&mut self, _: NodeId, action: Action) -> Result<(), Error> {
        panic!("{action:?} was not scheduled in advance")
    }

    fn remote(&mut self) -> Option<&mut dyn RemoteCluster> {
        Some(self)
    }

    fn schedule_action(&mut self, at: Time, node: NodeId, action: Action) -> Result<(), Error> {
        assert!(at >= self.clock + ONE_WAY, "{action:?} was sent at {:?}, too late for {at:?}", self.clock);
        self.actions.push_back((at, node, action));
        Ok(())
    }

    fn drain_events(&mut self, into: &mut dyn FnMut(TimedEvent)) {
        self.events.drain(..).for_each(&mut *into);
        self.nodes.drain_events(into);
    }

    fn snapshot(&mut self) -> Result<CounterSnapshot, Error> {
        self.nodes.snapshot()
    }

    fn inspect(&mut self, members: &[NodeId], writers: &[NodeId]) -> Result<Vec<Inspection>, Error> {
        self.nodes.inspect(members, writers)
    }
}

fn measure(scenario: &Case, cluster: &mut dyn Cluster) -> Run {
    let mut progress = NoProgress;
    let mut booted =
        BootedCluster::boot(scenario, Settling::UntilSteady, cluster, &mut progress).expect("boot succeeds");
    booted.measure(scenario).expect("the run succeeds")
}

#[test]
fn control_latency_and_late_reports_do_not_affect_metrics() {
    let faults = r#"{at = "10s", kind = "crash", nodes = [3]},
        {at = "11s", kind = "restart", for = "5s", nodes = [4]},
                    {at = "12s", kind = "pause", for = "3s", nodes = [5]}"#;
    let scenario = scenario("warm", &faults.replace('\n', " "));
    let local = measure(&scenario, FakeCluster::new(10).as_mut());

    let mut cluster = FakeRemote {
        nodes: FakeCluster::new(10),
        clock: Time::ZERO,
        stall_at: Time(u64::MAX),
        actions: VecDeque::new(),
        events: Vec::new(),
    };
    let remote = measure(&scenario, &mut cluster);

    assert!(local.metrics.count(metric::WRITES) > 100);
    assert_eq!((local.metrics.count(metric::FAILURES), local.details.faults.len()), (1, 3));
    for (metric, value) in
        local.metrics.iter().filter(|(metric, _)| metric.is_latency() || metric.is_error_count())
    {
        assert_eq!(remote.metrics.number(metric), Some(value.number), "{metric}");
    }
    assert_eq!(remote.metrics.number(metric::DELIVERED), local.metrics.number(metric::DELIVERED));
    assert_eq!(remote.details.faults, local.details.faults);
}
