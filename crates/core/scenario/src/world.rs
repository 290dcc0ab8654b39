use derive_more::Display;
use serde::{Deserialize, Serialize};

/// A world in which nodes can run.
#[derive(Clone, Copy, Debug, Default, Display, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[display(rename_all = "lowercase")]
#[serde(rename_all = "snake_case")]
pub enum WorldKind {
    /// In the simulator, in virtual time.
    Sim,
    /// On this machine, with real sockets.
    #[default]
    Local,
    /// On several hosts, with real sockets.
    Fleet,
    /// As unmodified programs on this machine, each in its own network namespace.
    Programs,
}

impl WorldKind {
    /// Whether the nodes run in virtual time. Their network is then a model, and runs are repeatable.
    pub const fn has_virtual_time(self) -> bool {
        matches!(self, Self::Sim)
    }

    /// Whether the nodes use the TCP of the host.
    pub const fn has_host_tcp(self) -> bool {
        matches!(self, Self::Programs)
    }
}
