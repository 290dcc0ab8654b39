//! Nodes of another program in virtual time, in any language.
//!
//! One process runs all nodes of a cluster. It has no sockets and reads no clock: rumormill is its network, its clock
//! and its faults. Both sides send lines of text over stdin and stdout, which `docs/guide/library.md` describes.
//! The process runs until the simulator's next event, or until a node has an output.

mod child;
mod lines;
mod node;
mod process;

use std::{sync::Arc, time::Duration};

pub use child::end_all;
use node::{LibraryConfig, LibraryNode};
use process::Idle;
use rumormill_protocol::{
    AnySpec, Configs, Declaration, Footprint, LIBRARY, LinkConfig, MakeNode, NodeSetup, Protocol,
    ProtocolTraits, Range, Settings, Transport, Unsupported, make_nodes, settings,
};

/// Returns whether the user has interrupted the run.
pub type InterruptCheck = Arc<dyn Fn() -> bool + Send + Sync>;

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
            leave_time: ProtocolTraits::ASSUMED_LEAVE_TIME,
            may_lose_writes: true,
            ..ProtocolTraits::default()
        }
    }
}

/// The names of the protocols if several libraries are compared.
const NAMES: [&str; 4] = [LIBRARY, "library-2", "library-3", "library-4"];

/// Returns a protocol for each of these commands, which a shell starts: `library`, `library-2` and so on,
/// at most four. After an interruption, the nodes are silent, and the observer of the run must end it.
/// A scenario does not contain the command, so a foreign result cannot start a program.
pub fn all(commands: &[String], interrupted: &InterruptCheck) -> Vec<Arc<dyn AnySpec>> {
    let mut libraries: Vec<Arc<dyn AnySpec>> = Vec::new();
    for (name, command) in NAMES.into_iter().zip(commands) {
        libraries.push(Arc::new(Library {
            name,
            command: command.as_str().into(),
            idle: Idle::default(),
            interrupted: Arc::clone(interrupted),
        }));
    }
    libraries
}

/// The protocol of one command.
struct Library {
    name: &'static str,
    command: Arc<str>,
    idle: Idle,
    interrupted: InterruptCheck,
}

impl AnySpec for Library {
    fn name(&self) -> &'static str {
        self.name
    }

    fn declaration(&self) -> Declaration {
        Declaration::new::<LibrarySettings>()
    }

    fn transport(&self) -> Transport {
        LibraryNode::TRANSPORT
    }

    fn command(&self) -> Option<&str> {
        Some(&self.command)
    }

    fn limits(&self, setup: &NodeSetup) -> Result<LinkConfig, Unsupported> {
        if !setup.cluster.has_virtual_time {
            let name = self.name;
            return Err(Unsupported(format!("the protocol {name} runs only in virtual time: add --on sim")));
        }
        Ok(LinkConfig::default())
    }

    fn footprint(&self, setup: &NodeSetup) -> Footprint {
        Footprint::typical(&setup.cluster)
    }

    fn is_same(&self, left: &NodeSetup, right: &NodeSetup) -> bool {
        left.texts == right.texts
    }

    fn nodes(&self, setups: &Configs<NodeSetup>) -> MakeNode {
        make_nodes::<LibraryNode>(setups.map(|setup| {
            let nodes = setup.cluster.total_nodes;
            LibraryConfig::new(&self.command, &self.idle, nodes, setup.texts.clone(), &self.interrupted)
        }))
    }
}
