//! Runs gossip libraries written in any language in virtual time.
//!
//! A single child process hosts every node of a cluster. It opens no sockets and reads no clock,
//! because rumormill supplies the network, time and faults through a line-based protocol on stdin and
//! stdout (see `docs/reference/line-protocol.md`). Each step runs the library until the simulator's next event,
//! or until a node produces output.

mod child;
mod lines;
mod node;
mod process;

use std::{sync::Arc, time::Duration};

pub use child::{kill_all, redact_command};
use node::{LibraryConfig, LibraryNode};
pub use process::Purpose;
use process::{Adapter, Greeting};
use rumormill_protocol::{
    AnySpec, Configs, Declaration, Error, MakeNode, NodeSetup, PoolConfig, Protocol, Settings, Subject,
    SubjectKind, make_nodes,
    settings::Interval,
    subject::{Gossip, Membership, State},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;

/// The protocol name of the first library.
pub const LIBRARY: &str = "library";

/// Returns whether the user has interrupted the run.
pub type InterruptCheck = Arc<dyn Fn() -> bool + Send + Sync>;

/// What the coordinator needs to know about a library. All `[node]` keys are also passed to it as
/// strings.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct LibrarySettings {
    /// Interval between a node's probes or heartbeats.
    #[default(Duration::from_secs(1))]
    #[serde(with = "Interval")]
    pub period: Duration,
}

impl Settings for LibrarySettings {
    fn subject(&self) -> Subject {
        Subject {
            kind: SubjectKind::Library,
            transport: Some(LibraryNode::TRANSPORT),
            period: self.period,
            membership: Membership { leave_time: Subject::ASSUMED_LEAVE_TIME, ..Membership::default() },
            gossip: Gossip { interval: self.period, may_lose_writes: true, ..Gossip::default() },
            ..Subject::default()
        }
    }
}

/// Returns a protocol for each shell command, named `library`, `library-2` and so on. Except in a preview,
/// each command is started once to read its declarations.
///
/// Once `interrupted` returns `true`, a slow library is killed and the caller must stop the run. Commands
/// are never stored in a scenario, so an untrusted result can't start a program.
pub fn all(commands: &[String], purpose: Purpose, interrupted: &InterruptCheck) -> Vec<Arc<dyn AnySpec>> {
    let mut libraries: Vec<Arc<dyn AnySpec>> = Vec::new();
    for (number, command) in (1..).zip(commands) {
        libraries.push(Arc::new(Library {
            name: if number == 1 { LIBRARY.to_owned() } else { format!("{LIBRARY}-{number}") },
            adapter: Adapter::probe(command, purpose, interrupted).into(),
        }));
    }
    libraries
}

struct Library {
    name: String,
    adapter: Arc<Adapter>,
}

impl AnySpec for Library {
    fn declaration(&self) -> Declaration {
        let Greeting { keeps_state, settings } = self.adapter.greeting.clone().unwrap_or_default();
        let describe = move |subject| Subject {
            state: State { writes_are_events: !keeps_state, ..State::default() },
            ..subject
        };
        let mut declaration = Declaration::new::<LibrarySettings>(&self.name, describe);
        declaration.text_keys.extend(settings.into_iter().map(|name| (name, None)));
        declaration
    }

    fn command(&self) -> Option<&str> {
        Some(&self.adapter.command)
    }

    fn limits(&self, setup: &NodeSetup) -> Result<PoolConfig, Error> {
        if !setup.cluster.is_simulated {
            let name = &self.name;
            return Err(
                Error::input(format!("protocol `{name}` only runs in the simulator")).hint("use `--on sim`")
            );
        }

        // A scenario must not be able to add lines to the adapter's input.
        for (name, value) in &setup.texts {
            if name.contains(char::is_whitespace) || value.contains(char::is_control) {
                let name = name.escape_debug();
                return Err(Error::input(format!(
                    "`node.{name}` must have a one-word name and a one-line value"
                )));
            }
        }
        Ok(PoolConfig::default())
    }

    fn has_same_config(&self, left: &NodeSetup, right: &NodeSetup) -> bool {
        left.texts == right.texts
    }

    fn nodes(&self, setups: &Configs<NodeSetup>) -> MakeNode {
        make_nodes::<LibraryNode>(setups.map(|setup| LibraryConfig::new(&self.adapter, setup)))
    }
}
