//! What the harness and the backends pass to the recorder.

mod boot;
mod delivery_batch;
mod event;
mod snapshot;

pub use self::{boot::*, delivery_batch::*, event::*, snapshot::*};
