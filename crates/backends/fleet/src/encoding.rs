//! Compact encodings for the control connection: about 3 bytes per event and 30 per node snapshot.

mod actions;
mod events;
mod inspections;
mod report;
mod snapshot;

pub(crate) use actions::{ActionBatch, EncodedActions};
pub(crate) use inspections::EncodedInspections;
pub(crate) use report::EncodedReport;
pub use report::encode_report;
pub(crate) use snapshot::{EncodedSnapshot, SnapshotReader, SnapshotWriter};
