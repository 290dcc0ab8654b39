//! The keys and values of a node, as the measurement compares them at the end of a run.

use std::{borrow::Cow, sync::Arc, time::Duration};

use crate::{Entry, NodeId, WarmBoot};

/// The keys and values that a node stores.
#[derive(Debug)]
pub struct StoredContent<'a> {
    /// The data of all writers that `logs` does not name. Nodes that share it are compared faster.
    pub boot: Option<&'a Arc<WarmBoot>>,
    /// Each writer at most once, with its latest write to each key.
    /// An entry with an empty key belongs to the protocol, and does not count.
    pub logs: Vec<(NodeId, Cow<'a, [Entry]>)>,
}

/// The keys that a protocol drops on purpose. By default there are none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyExpiry {
    /// The time after a writer's goodbye from which nodes may drop its keys.
    pub after_leave: Option<Duration>,
    /// Whether a restarted writer begins without keys.
    pub after_restart: bool,
}
