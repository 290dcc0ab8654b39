//! Compact encodings of the lab's data for the control connection. An event takes about 3 bytes. The counters of a node
//! take about 30.

mod actions;
mod events;
mod inspections;
mod snapshot;

pub(crate) use actions::{Actions, EncodedActions};
pub(crate) use events::{EVENTS_MAX, EncodedEvents};
pub(crate) use inspections::EncodedInspections;
pub(crate) use snapshot::{EncodedSnapshot, SnapshotReader, SnapshotWriter};
