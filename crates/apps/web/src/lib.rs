//! A web page that shows a cluster, and the runs behind it.
//!
//! The page gets [`Part`]s of a run. They come from the simulator in the browser (`wasm`), or from the program.
//! The function [`simulate`] runs a scenario. The type [`Watch`] follows a run in any backend.
//! The function [`story`] tells what happened to a node. A run has the same result with and without a page.

mod changes;
mod opinions;
mod outline;
mod simulate;
#[cfg(not(target_family = "wasm"))]
mod site;
mod story;
#[cfg(target_family = "wasm")]
mod wasm;
mod watch;

#[cfg(not(target_family = "wasm"))]
pub use crate::site::SITE;
pub use crate::{
    changes::{PageUpdate, UpdateKind},
    outline::{PageControls, outline},
    simulate::{Finished, Page, simulate},
    story::{NodeStory, story},
    watch::{Part, Watch},
};

/// The protocols of the simulator in the browser.
#[cfg(any(test, target_family = "wasm"))]
fn registry() -> rumormill_harness::Registry {
    rumormill_harness::Registry::new([rumormill_node::all(), rumormill_models::all()])
}
