//! The reason why a step broke, with its evidence and its words.

use std::fmt;

use rumormill_metrics::Busiest;
use rumormill_protocol::units;
use serde::{Deserialize, Serialize};

/// From this use on, a resource is "full" instead of a number.
const CALLED_FULL_SHARE: f64 = 0.95;

/// A lower use is not shown. Such a resource is too slow for single writes, and not full.
const SHOWN_SHARE: f64 = 0.5;

/// The busiest node is compared with the mean if it differs by this factor.
const UNEVEN: f64 = 1.5;

/// The kind of a [`Cause`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Bottleneck {
    /// The uplink or the downlink of a node.
    Link,
    /// The CPU of a simulated node.
    Cpu,
    /// A rule of the protocol, such as an interval, a queue or the size of a packet.
    Protocol,
    /// A limit of the user that is no latency.
    Limit,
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
    /// The cluster kept up, but broke a limit of the user.
    Limit,
    /// The cluster kept up only because it skipped deliveries.
    Skipped,
    /// The machine of real nodes was full.
    Machine {
        /// The name of the host. Missing for this machine.
        host: Option<String>,
        /// The use of its cores.
        busy_share: f64,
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
        busy_share: f64,
    },
    /// The harness spoiled each try of the step.
    Spoiled {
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
            Self::Limit => Bottleneck::Limit,
            Self::Skipped => Bottleneck::None,
            Self::Machine { .. } => Bottleneck::Machine,
            Self::Generator { .. } => Bottleneck::Generator,
            Self::Coordinator { .. } => Bottleneck::Coordinator,
            Self::Spoiled { .. } | Self::Unknown => Bottleneck::Unknown,
        }
    }
}

/// One or two sentences.
impl fmt::Display for Cause {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Resource { resource, busiest, is_tried } => {
                let (limit, name, verb, relief) = match resource {
                    Resource::Uplink => ("link", "uplink", "sends", "A link that is twice as fast"),
                    Resource::Downlink => ("link", "downlink", "receives", "A link that is twice as fast"),
                    Resource::Cpu => ("CPU", "CPU", "handles", "A CPU that is twice as fast"),
                };
                write!(out, "The {limit} is the limit")?;
                if let Some(Busiest { node, share, times_mean }) = *busiest
                    && share >= SHOWN_SHARE
                {
                    let level = if share >= CALLED_FULL_SHARE {
                        String::new()
                    } else {
                        format!("{:.0} % ", share * 100.0)
                    };
                    write!(out, ": the {name} of n{node} is {level}full")?;
                    if times_mean >= UNEVEN {
                        write!(out, ", and {verb} {times_mean:.1} times the mean")?;
                    }
                }
                if *is_tried { write!(out, ". {relief} helps.") } else { out.write_str(".") }
            }
            Self::Protocol => out.write_str(
                "The protocol is the limit, because faster links and CPUs do not help. \
                 Its times include the latency of the network.",
            ),
            Self::Limit => out.write_str("Your own limit ends the test, and the cluster still keeps up."),
            Self::Skipped => out.write_str(
                "Later writes replace earlier ones on their way. \
                 Raise cluster.keys_per_node to test higher rates.",
            ),
            Self::Machine { host, busy_share, lag_us } => write!(
                out,
                "{} is the limit: its cores are busy {:.0} % of the time, and nodes wake up {} late (p99).",
                host.as_ref().map_or_else(|| "This machine".to_owned(), |name| format!("The host {name}")),
                busy_share * 100.0,
                units::duration_us(*lag_us)
            ),
            Self::Generator { late_writes } => {
                write!(
                    out,
                    "The generator is the limit: it could not offer {} writes on time.",
                    units::count(*late_writes)
                )
            }
            Self::Coordinator { busy_share } => {
                write!(out, "The coordinator is the limit: it needs {busy_share:.1} s to record each second.")
            }
            Self::Spoiled { reason } => {
                write!(out, "This step is not valid, so it shows no limit of the cluster. {reason}")
            }
            Self::Unknown => out.write_str("The bottleneck is unknown, because the test could prove none."),
        }
    }
}
