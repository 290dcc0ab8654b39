//! A node's stored data, as exposed to the consistency check at the end of a run.

use std::{borrow::Cow, sync::Arc, time::Duration};

use crate::{Entry, NodeId, WarmBoot};

/// The keys and values that a node stores.
#[derive(Debug)]
pub struct StoredState<'a> {
    /// The initial state, which applies to every writer not listed in `logs`. Nodes that share it are faster
    /// to compare.
    pub boot: Option<&'a Arc<WarmBoot>>,
    /// Each writer's latest write to each key, with no writer listed twice. Entries with an empty key are
    /// internal to the protocol and are ignored. Nodes that share a log are also faster to compare.
    pub logs: Vec<(NodeId, Cow<'a, Arc<[Entry]>>)>,
}

/// When a protocol drops keys by design. The default is never.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyExpiry {
    /// How long after a graceful leave nodes may drop the writer's keys.
    pub after_leave: Option<Duration>,
    /// Whether a writer loses its keys when it restarts.
    pub after_restart: bool,
}
