//! Nodes of another program in virtual time, in any language.
//!
//! One process runs all nodes of a cluster. It has no sockets and reads no clock: rumormill is its network, its clock and its faults. Both
//! sides send lines of text over stdin and stdout, which `docs/LIBRARY.md` describes. The simulator lets the process continue until its next
//! event, and the process stops as soon as a node has something to say.

mod child;
mod lines;
mod node;
mod process;

use std::{sync::Arc, time::Duration};

pub use child::end_all;
use node::{LibraryConfig, LibraryNode};
use process::Idle;
use rumormill_harness::Interrupted;
use rumormill_protocol::{ProtocolTraits, Range, Settings, settings};
use rumormill_scenario::LIBRARY;
use rumormill_session::Registry;

settings! {
    /// The properties of a library that the measurement needs. The library gets all keys of `[node]` as text.
    pub struct LibrarySettings {
        /// Time between two liveness checks of a node.
        period: Duration = Duration::from_secs(1), Range::INTERVAL;
    }
}

impl Settings for LibrarySettings {
    fn traits(&self) -> ProtocolTraits {
        ProtocolTraits {
            period: self.period,
            gossip_interval: self.period,
            writes_are_events: true,
            may_lose_writes: true,
            ..ProtocolTraits::default()
        }
    }
}

/// The names of the protocols if several libraries are compared.
const NAMES: [&str; 4] = [LIBRARY, "library-2", "library-3", "library-4"];

/// Adds a protocol for each of these commands, which a shell starts: `library`, `library-2` and so on. Returns their names. After an
/// interruption, the nodes are silent, and the observer of the run must end it. A scenario does not contain the command, so a foreign result
/// cannot start a program.
pub fn add(registry: &mut Registry, commands: &[String], interrupted: &Interrupted) -> Vec<&'static str> {
    let added = NAMES.into_iter().zip(commands);
    added.clone().for_each(|(name, command)| add_one(registry, name, command, interrupted));
    added.map(|(name, _)| name).collect()
}

fn add_one(registry: &mut Registry, name: &'static str, command: &str, interrupted: &Interrupted) {
    let (command, interrupted): (Arc<str>, _) = (command.into(), Arc::clone(interrupted));
    let idle = Idle::default();
    registry.add_library::<LibraryNode, LibrarySettings>(name, &Arc::clone(&command), move |scenario| {
        LibraryConfig::new(&command, &idle, scenario.nodes_ever(), scenario.node.texts(), &interrupted)
    });
}
