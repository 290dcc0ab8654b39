//! Clusters whose nodes run in other processes.

use std::{ops::Range, time::Duration};

use rumormill_protocol::{IpVersion, Time};

/// The longest tolerated silence of a connection. The nodes get their schedule this far ahead.
/// TCP doubles its retransmission timeout, so it can need 60 s to recover from an outage of 30 s.
pub const OUTAGE_MAX: Duration = Duration::from_secs(90);

/// The additions of a [`Cluster`](crate::Cluster) whose nodes run in other processes. The distance must not show in the result.
///
/// So the runner works at two times. It sends actions far ahead of the [`clock`](Self::clock). It records behind the clock, at
/// [`Cluster::now`](crate::Cluster::now): all reports until this time have arrived.
pub trait RemoteCluster {
    /// The present time at the nodes.
    fn clock(&self) -> Time;

    /// How long an action needs to reach any node, with a reserve.
    fn latency(&self) -> Duration;

    /// Schedules the readings of a measurement. The nodes take each reading on time.
    /// The cluster returns a reading when it has advanced to that time.
    fn schedule_queries(&mut self, measurement_schedule: &MeasurementSchedule);

    /// Sends the waiting actions, and waits for a moment for the reports until this time. Returns whether all have arrived.
    fn poll_reports(&mut self, until: Time) -> bool;

    /// Waits until each connection has carried a message in both directions. Call it before actions that cannot leave far ahead.
    fn await_connections(&mut self);

    /// Whether an agent is permanently lost. The cluster's time then stops, and the run must end.
    fn has_lost_agent(&self) -> bool;

    /// The time of the state that [`Cluster::sample_progress`](crate::Cluster::sample_progress) returns. The nodes report it at regular times.
    fn sampled_at(&self) -> Time;
}

/// The times of one measurement.
#[derive(Clone, Debug)]
pub struct MeasurementSchedule {
    /// The start of the warm-up.
    pub start: Time,
    /// The measured phase. It begins with a snapshot. The machine's usage is measured for the whole phase,
    /// and the sent bytes are read after each second.
    pub measured: Range<Time>,
    /// The end of each part of the measured phase, at which there is a snapshot.
    pub part_ends: Vec<Time>,
    /// The IP version whose headers count in the sent bytes.
    pub ip: IpVersion,
}
