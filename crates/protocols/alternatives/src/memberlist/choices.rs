//! The settings that are a choice between a few names.

use rumormill_protocol::choices;

choices! {
    /// Whether acks carry network coordinates.
    pub enum Coordinates {
        /// As in Serf and Consul.
        On = "on",
        /// As in programs that use memberlist without Serf.
        Off = "off",
    }
}

choices! {
    /// Whether a proposed fix is enabled.
    pub enum Switch {
        /// Enabled.
        On = "on",
        /// Disabled, as in every memberlist release.
        Off = "off",
    }
}

choices! {
    /// How a node chooses random members.
    pub enum MemberSelection {
        /// Up to three random draws per member, which can miss members in a small cluster. Used by
        /// memberlist up to 0.5.4.
        Random = "random",
        /// Considers every member in a small cluster. Used since memberlist 0.6.0, and by Serf 0.11.
        Exhaustive = "exhaustive",
    }
}

choices! {
    /// The set of tags that members advertise.
    pub enum Tags {
        /// No tags, like a plain Serf agent.
        None = "none",
        /// A Consul client's tags (125 bytes).
        Consul = "consul",
        /// A Nomad server's tags (195 bytes).
        Nomad = "nomad",
    }
}
