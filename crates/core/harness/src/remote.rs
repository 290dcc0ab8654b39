//! Clusters whose nodes are at a distance.

use std::{ops::Range, time::Duration};

use rumormill_protocol::{IpVersion, Time};

/// A connection may be silent for this time, and the nodes get their schedule this far ahead. TCP doubles its pauses, so it can need 60 s to
/// get over an outage of 30 s.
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

    /// Orders the readings of a measurement. The nodes take them on time, and the cluster returns them when it has advanced to that time.
    fn order(&mut self, timetable: &Timetable);

    /// Sends the waiting actions, and waits for a moment for the reports until this time. Returns whether all have arrived.
    fn poll_reports(&mut self, until: Time) -> bool;

    /// Waits until each connection has carried a message in both directions. Call it before actions that cannot leave far ahead.
    fn await_connections(&mut self);

    /// Whether some nodes are out of reach for good. The time of the cluster stands still from then on, and the run must end.
    fn has_lost_agent(&self) -> bool;

    /// The time of the state that [`Cluster::look`](crate::Cluster::look) returns. The nodes report it at regular times.
    fn looked_at(&self) -> Time;
}

/// The times of one measurement.
#[derive(Clone, Debug)]
pub struct Timetable {
    /// The start of the warm-up.
    pub start: Time,
    /// The measured phase. It begins with a snapshot. The load is measured for its whole length, and the sent bytes are read after each second.
    pub measured: Range<Time>,
    /// The end of each part of the measured phase, at which there is a snapshot.
    pub part_ends: Vec<Time>,
    /// The IP version whose headers count in the sent bytes.
    pub ip: IpVersion,
}
