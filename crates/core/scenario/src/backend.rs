//! The `on` key, which selects the backend.

use derive_more::Display;
use rumormill_protocol::{Range, SettingType, SettingValue, SettingValue::Name};
use serde::{Deserialize, Serialize};

/// Where the nodes run.
#[derive(Clone, Copy, Debug, Default, Display, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[display(rename_all = "lowercase")]
#[serde(rename_all = "snake_case")]
pub enum BackendKind {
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

impl BackendKind {
    /// Whether nodes run in virtual time on a simulated network, which makes runs deterministic.
    pub const fn has_virtual_time(self) -> bool {
        matches!(self, Self::Sim)
    }

    /// Whether nodes run on remote hosts.
    pub const fn has_hosts(self) -> bool {
        matches!(self, Self::Fleet)
    }

    /// Whether nodes use the host's TCP stack.
    pub const fn has_host_tcp(self) -> bool {
        matches!(self, Self::Programs)
    }

    /// Whether nodes run in other processes, which can't follow a stepped clock.
    pub const fn needs_real_time(self) -> bool {
        matches!(self, Self::Fleet | Self::Programs)
    }
}

impl BackendKind {
    /// The accepted names and their descriptions.
    pub const RANGE: Range = Range::OneOf(&[
        ("local", "Real nodes on this machine."),
        ("sim", "Simulated nodes in virtual time."),
        ("fleet", "Real nodes on multiple hosts."),
        ("programs", "Unmodified programs on this machine."),
    ]);
}

impl SettingType for BackendKind {
    fn to_value(self) -> SettingValue {
        Name(match self {
            Self::Local => "local",
            Self::Sim => "sim",
            Self::Fleet => "fleet",
            Self::Programs => "programs",
        })
    }

    fn from_value(value: SettingValue) -> Option<Self> {
        match value {
            Name("local") => Some(Self::Local),
            Name("sim") => Some(Self::Sim),
            Name("fleet") => Some(Self::Fleet),
            Name("programs") => Some(Self::Programs),
            _ => None,
        }
    }
}
