//! Failure detection: SWIM with the extensions of Lifeguard.

mod confirmation;
mod contact;
mod health;
mod isolation;
mod local_suspicion;
mod probe;
mod suspicion;
mod swim;

pub(super) use self::{
    health::Health, isolation::Isolation, probe::Prober, suspicion::Suspicions, swim::suspicion_timeouts,
};

/// While all partners answer, a node probes once in this many protocol periods.
/// Its partners do the same, so the node takes part in one probe in each period.
pub(crate) const PERIODS_PER_PROBE: u32 = 2;
