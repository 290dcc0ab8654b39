//! What the coordinator and the backends pass to the recorder.

mod delivery_batch;
mod event;
mod outcome;
mod snapshot;

pub use self::{delivery_batch::*, event::*, outcome::*, snapshot::*};
