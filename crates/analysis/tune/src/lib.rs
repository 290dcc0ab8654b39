//! Finds settings that keep limits for detection and false deaths, and cost little. All runs are simulated.
//!
//! [`Tune::run`] chooses one of four searches, and returns a [`Recommendation`]:
//! - `steady`: memberlist under faults that go on all the time. Formulas rank all settings, and runs confirm the best ones.
//! - `incident`: memberlist with a fault that happens once. Runs find the shortest suspicion that prevents false deaths.
//! - `failover`: Redis and Valkey, with three values of the node timeout.
//! - `threshold`: Cassandra. Runs find the nearest `phi_convict_threshold` that keeps the limits.

mod answer;
mod choice;
mod failover;
mod formula;
mod incident;
mod options;
mod recommendation;
mod search;
mod steady;
mod threshold;
mod trial;
mod tune;

pub use options::Tune;
pub use recommendation::Recommendation;
pub use tune::tunes_suspicions;
