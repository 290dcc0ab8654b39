//! Compact encodings for the control connection: about 3 bytes per event and 30 per node snapshot.

mod actions;
mod events;
mod inspections;
mod snapshot;

pub(crate) use actions::{ActionBatch, EncodedActions};
pub(crate) use events::{EVENTS_MAX, EncodedEvents};
pub(crate) use inspections::EncodedInspections;
pub(crate) use snapshot::{EncodedSnapshot, SnapshotReader, SnapshotWriter};
