//! Failure detection: SWIM with the extensions of Lifeguard.

mod accusation;
mod contact;
mod health;
mod isolation;
mod probe;
mod suspicion;
mod swim;

pub(super) use self::{
    health::Health, isolation::Isolation, probe::Prober, suspicion::Suspicions, swim::suspicion_timeouts,
};
