//! The reason why a step broke, with its evidence and its words.

use std::fmt;

use rumormill_metrics::Busiest;
use rumormill_protocol::units;
use serde::{Deserialize, Serialize};

/// The kind of a [`Cause`].
#[derive(Clone, Copy, Debug, derive_more::Display, PartialEq, Eq, Serialize, Deserialize)]
#[display(rename_all = "lowercase")]
#[serde(rename_all = "lowercase")]
pub enum Bottleneck {
    /// The uplink or the downlink of a node.
    Link,
    /// The CPU of a simulated node.
    Cpu,
    /// A rule of the protocol, such as an interval, a queue or the size of a packet.
    Protocol,
    /// A threshold on something other than latency.
    Threshold,
    /// The machine that runs the real nodes. The cluster itself may sustain more.
    Machine,
    /// The generator of the writes. The cluster itself may sustain more.
    Generator,
    /// The process that records the events of all hosts. The cluster itself may sustain more.
    Coordinator,
    /// The test could prove none of the others.
    Unknown,
    /// The test found no limit.
    None,
}

/// A resource that each node has.
#[derive(Clone, Copy, Debug, derive_more::Display, PartialEq, Eq, Serialize, Deserialize)]
#[display(rename_all = "lowercase")]
#[serde(rename_all = "lowercase")]
pub enum Resource {
    /// The link that sends.
    Uplink,
    /// The link that receives.
    Downlink,
    /// The CPU of a simulated node.
    Cpu,
}

/// The reason why the cluster does not sustain more. Shares range from 0 to 1.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Cause {
    /// A resource of the nodes ran out.
    Resource {
        /// The resource.
        resource: Resource,
        /// The node that used most of it. Missing if only the links between zones have a rate.
        busiest: Option<Busiest>,
        /// Whether twice the resource has helped. Only virtual time can try that.
        is_tried: bool,
    },
    /// Neither faster links nor a faster CPU kept the step.
    Protocol,
    /// The cluster kept up, but failed a threshold.
    Threshold,
    /// The cluster kept up only because writes superseded each other.
    Superseded,
    /// The machine of real nodes was full.
    Machine {
        /// The name of the host. Missing for this machine.
        host: Option<String>,
        /// The use of its cores.
        busy_fraction: f64,
        /// The delay of wake-ups, p99.
        lag_us: u64,
    },
    /// The generator fell behind.
    Generator {
        /// The writes that it offered late, or gave up.
        late_writes: u64,
    },
    /// The coordinator fell behind the events of the hosts.
    Coordinator {
        /// The seconds that it needed for each second.
        busy_fraction: f64,
    },
    /// The harness spoiled each try of the step.
    Invalidated {
        /// The sentence of the verdict.
        reason: String,
    },
    /// The evidence fits several causes, or none.
    Unknown,
}

impl Cause {
    /// The value of `limited_by`.
    pub const fn bottleneck(&self) -> Bottleneck {
        match self {
            Self::Resource { resource: Resource::Cpu, .. } => Bottleneck::Cpu,
            Self::Resource { .. } => Bottleneck::Link,
            Self::Protocol => Bottleneck::Protocol,
            Self::Threshold => Bottleneck::Threshold,
            Self::Superseded => Bottleneck::None,
            Self::Machine { .. } => Bottleneck::Machine,
            Self::Generator { .. } => Bottleneck::Generator,
            Self::Coordinator { .. } => Bottleneck::Coordinator,
            Self::Invalidated { .. } | Self::Unknown => Bottleneck::Unknown,
        }
    }
}

/// The bottleneck in the headline, with its evidence.
impl fmt::Display for Cause {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Resource { resource, busiest: Some(Busiest { node, fraction, .. }), .. } => {
                write!(out, "{resource} ({:.0}% used on n{node})", fraction * 100.0)
            }
            Self::Resource { resource, .. } => write!(out, "{resource}"),
            Self::Protocol => out.write_str("protocol (faster links and CPUs don't help)"),
            Self::Threshold => out.write_str("your threshold (the cluster keeps up)"),
            Self::Superseded => out.write_str("too few keys (raise cluster.keys_per_node)"),
            Self::Machine { host, busy_fraction, lag_us } => write!(
                out,
                "{} (CPU {:.0}%, scheduler lag p99 {})",
                host.as_ref().map_or_else(|| "this machine".to_owned(), |name| format!("host {name}")),
                busy_fraction * 100.0,
                units::duration_us(*lag_us)
            ),
            Self::Generator { late_writes } => {
                write!(out, "load generator ({} late writes)", units::count(*late_writes))
            }
            Self::Coordinator { busy_fraction } => {
                write!(out, "coordinator ({busy_fraction:.1} s to record each second)")
            }
            Self::Invalidated { .. } => out.write_str("unknown (the machine disturbed the next step)"),
            Self::Unknown => out.write_str("unknown"),
        }
    }
}
