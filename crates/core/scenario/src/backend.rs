//! The `on` key, which selects the backend.

use rumormill_protocol::choices;

choices! {
    /// Where the nodes run.
    #[derive(Default)]
    pub enum BackendKind {
        /// Real nodes on this machine.
        #[default]
        Local = "local",
        /// Simulated nodes in virtual time.
        Sim = "sim",
        /// Real nodes on multiple hosts.
        Fleet = "fleet",
        /// Unmodified programs on this machine.
        Programs = "programs",
    }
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
