//! What limits the write rate of a cluster in a load test.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::units::{self, writes_per_second};

/// The kind of a [`LimitCause`].
#[derive(Clone, Copy, Debug, derive_more::Display, PartialEq, Eq, Serialize, Deserialize)]
#[display(rename_all = "lowercase")]
#[serde(rename_all = "lowercase")]
pub enum Bottleneck {
    /// The uplink or the downlink of a node or a host.
    Link,
    /// The CPU of a simulated node.
    Cpu,
    /// A protocol limit, such as an interval, queue length or packet size.
    Protocol,
    /// A threshold on something other than latency.
    Threshold,
    /// The machine that runs the nodes. The cluster itself may sustain more.
    Machine,
    /// The load generator. The cluster itself may sustain more.
    Generator,
    /// The process that records the events of all hosts. The cluster itself may sustain more.
    Coordinator,
    /// The diagnosis was inconclusive.
    Unknown,
    /// The test found no limit.
    None,
}

/// A resource that each node has.
#[derive(Clone, Copy, Debug, derive_more::Display, PartialEq, Eq, Serialize, Deserialize)]
#[display(rename_all = "lowercase")]
#[serde(rename_all = "lowercase")]
pub enum Resource {
    /// The outbound link.
    Uplink,
    /// The inbound link.
    Downlink,
    /// The CPU of a simulated node.
    Cpu,
}

/// The node with the highest utilization of a link or CPU.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Busiest {
    /// The node's ID.
    pub node: u32,
    /// Its utilization while it was up, from 0 to 1. Dropped packets don't count.
    pub fraction: f64,
    /// The write rate of that step: the highest that passed, or else the lowest that failed.
    pub rate: f64,
}

/// Why the cluster can't sustain a higher rate. Fractions range from 0 to 1.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum LimitCause {
    /// A per-node resource was exhausted.
    Resource {
        /// The resource.
        resource: Resource,
        /// The node with the highest utilization. `None` if only cross-zone links are rate-limited.
        busiest: Option<Busiest>,
        /// Whether a probe confirmed that doubling the resource helps. Probes require virtual time.
        is_confirmed: bool,
    },
    /// The real network lost packets, which it didn't at a lower rate.
    Network {
        /// The host that lost the most packets.
        host: String,
        /// The direction in which it lost them.
        link: Resource,
        /// The share of its packets in that direction.
        lost_fraction: f64,
        /// The lowest write rate with losses.
        rate: f64,
    },
    /// Neither faster links nor a faster CPU made the step pass.
    Protocol,
    /// The cluster kept up, but failed a threshold.
    Threshold,
    /// The cluster kept up only because writes superseded each other.
    Superseded,
    /// Nothing limits the rate, because further writes only overwrite each other in a fixed state.
    Plateau,
    /// The machine running the nodes was saturated.
    Machine {
        /// The host name, or `None` for the local machine.
        host: Option<String>,
        /// The machine's CPU utilization.
        busy_fraction: f64,
        /// The p99 scheduler lag, in microseconds.
        lag_us: u64,
    },
    /// The next step didn't fit on the machine or the hosts.
    Capacity {
        /// The write rate of that step.
        rate: f64,
        /// What was short, in lowercase and without a trailing period.
        reason: String,
    },
    /// The generator fell behind.
    Generator {
        /// The number of writes that were issued late or dropped.
        late_writes: u64,
    },
    /// The coordinator couldn't record the hosts' events fast enough.
    Coordinator {
        /// Processing time per second of the run. Can exceed 1.
        busy_fraction: f64,
    },
    /// Harness or machine problems invalidated the step, and no retries were left.
    Invalidated {
        /// A human-readable description of the problem.
        reason: String,
    },
    /// The evidence fits several causes, or none.
    Unknown,
}

impl LimitCause {
    /// The value of `limited_by`.
    pub const fn bottleneck(&self) -> Bottleneck {
        match self {
            Self::Resource { resource: Resource::Cpu, .. } => Bottleneck::Cpu,
            Self::Resource { .. } | Self::Network { .. } => Bottleneck::Link,
            Self::Protocol => Bottleneck::Protocol,
            Self::Threshold => Bottleneck::Threshold,
            Self::Superseded | Self::Plateau => Bottleneck::None,
            Self::Machine { .. } | Self::Capacity { .. } => Bottleneck::Machine,
            Self::Generator { .. } => Bottleneck::Generator,
            Self::Coordinator { .. } => Bottleneck::Coordinator,
            Self::Invalidated { .. } | Self::Unknown => Bottleneck::Unknown,
        }
    }
}

/// The bottleneck in the headline, with its evidence.
impl fmt::Display for LimitCause {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Resource { resource, busiest: Some(Busiest { node, fraction, rate }), .. } => {
                write!(
                    out,
                    "{resource} of n{node} ({:.0}% busy at {})",
                    fraction * 100.0,
                    writes_per_second(*rate)
                )
            }
            Self::Resource { resource, .. } => write!(out, "{resource}"),
            Self::Network { host, link, lost_fraction, rate } => write!(
                out,
                "{link} of host {host} ({} of its packets lost at {})",
                units::percent(*lost_fraction),
                writes_per_second(*rate)
            ),
            Self::Protocol => out.write_str("protocol (faster links and CPUs don't help)"),
            Self::Threshold => out.write_str("your threshold (the cluster keeps up)"),
            Self::Superseded => out.write_str("too few keys (raise cluster.keys_per_node)"),
            Self::Plateau => out.write_str("none (traffic stops growing)"),
            Self::Machine { host, busy_fraction, lag_us } => write!(
                out,
                "{} (CPU {:.0}%, scheduler lag p99 {})",
                host.as_ref().map_or_else(|| "this machine".to_owned(), |name| format!("host {name}")),
                busy_fraction * 100.0,
                units::duration_us(*lag_us)
            ),
            Self::Capacity { rate, reason } => {
                write!(out, "machine (at {}, {reason})", writes_per_second(*rate))
            }
            Self::Generator { late_writes } => {
                write!(out, "load generator ({} late writes)", units::count(*late_writes))
            }
            Self::Coordinator { busy_fraction } => {
                write!(out, "coordinator ({busy_fraction:.1} s to record each second)")
            }
            Self::Invalidated { .. } => out.write_str("unknown (interference invalidated the next step)"),
            Self::Unknown => out.write_str("unknown"),
        }
    }
}
