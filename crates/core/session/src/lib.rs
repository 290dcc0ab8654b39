//! Turns a scenario into a result, without a command line. It prints nothing.
//!
//! In a test, [`simulate`] is enough. A [`Registry`] has the protocols by name. An [`Experiment`] has the variants of a run, each with the [`World`] in
//! which its nodes run. This crate has the world [`Sim`]; programs add others.
//!
//! ```
//! use rumormill_session::{Experiment, Registry, Silent};
//!
//! fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let registry = Registry::standard();
//!     // One of 20 nodes crashes.
//!     let mut draft = registry.draft();
//!     draft.lay_preset("crash")?;
//!     draft.set("cluster.nodes=20")?;
//!     draft.set("fault.nodes=1")?;
//!     let experiment = Experiment::simulated(draft.finish()?, &registry)?;
//!     let (result, _) = experiment.run(&registry, &mut Silent)?;
//!     let detection = &result.variants[0].detection;
//!     println!("the last node learned of the crash after {} µs", detection.all_dead_us.max);
//!     Ok(())
//! }
//! ```

mod change;
mod epidemic;
mod experiment;
mod failure;
#[cfg(feature = "iroh")]
mod iroh;
mod memory;
mod observer;
mod pool;
mod registry;
mod run;
mod settings;
mod sim;
mod simulate;
mod strategies;
mod world;

pub use change::Change;
pub use experiment::{Experiment, Variant};
pub use failure::Failure;
pub use memory::{END_BYTES, JOINED_BYTES, MEMORY_SHARE, room_for};
pub use observer::{Observer, Silent};
pub use pool::{at_once, pool};
pub use registry::{Registry, SpecialNodes};
pub use rumormill_net::connections_kept;
pub use run::Measured;
pub use settings::{how_many, own};
pub use sim::{Sim, cores, idle_timeout, network, threads};
pub use simulate::{simulate, simulate_all};
pub use world::{Finish, Launched, World};
