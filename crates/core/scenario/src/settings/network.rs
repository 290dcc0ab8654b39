//! The `[network]` table.

use std::time::Duration;

use rumormill_protocol::{
    IpVersion, choices,
    settings::{As, Fraction, Number},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;

use super::limits::Delay;
use crate::{Rate, ZoneLink};

/// The allowed values of keys that name a file.
pub(crate) const FILE_EXPECTED: &str =
    "a path relative to the scenario file, or an inline table as a multi-line string";

/// The default latency in virtual time, typical of a single data center.
pub(crate) const SIMULATED_LATENCY: Duration = Duration::from_millis(1);

/// `[network]`: properties of the network between any two nodes.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NetworkSettings {
    /// IP version.
    pub ip: IpVersion,
    /// Minimum one-way latency. The default is 1 ms in a simulation and with the stepped clock, and 0 in
    /// real time.
    #[serde(with = "Delay")]
    pub latency: Duration,
    /// Maximum extra latency, drawn at random for each packet.
    #[serde(with = "Delay")]
    pub jitter: Duration,
    /// Fraction of packets lost.
    #[serde(with = "Fraction")]
    pub loss: f64,
    /// Mean number of consecutive packets lost. Use 1 for independent losses.
    #[default(1.0)]
    #[serde(with = "Number::<1, 1000>")]
    pub loss_burst: f64,
    /// Per-node upload bandwidth limit.
    #[serde(with = "As::<Rate>")]
    pub rate: Rate,
    /// Per-node download bandwidth limit. Simulation only.
    #[serde(with = "As::<Rate>")]
    pub downlink_rate: Rate,
    /// Fraction of packets that are delayed so that later ones can overtake them.
    #[serde(with = "Fraction")]
    pub reorder: f64,
    /// Fraction of packets delivered twice.
    #[serde(with = "Fraction")]
    pub duplicate: f64,
    /// Fraction of packets that the real network between hosts may lose before the result is invalid.
    #[default(0.001)]
    #[serde(with = "Fraction")]
    pub real_loss_max: f64,
    /// TCP congestion control algorithm. Applies only to `--program`, which uses the host's TCP stack.
    #[default(CongestionControl::Reno)]
    pub congestion_control: CongestionControl,
    /// Latency matrix between regions, such as latencies.csv. Replaces all zones and the links between them.
    /// The first row and column name the regions, and the top-left cell gives the unit: `ms` for one-way
    /// latency or `ms round trip`. An optional `nodes` column sets the size of every region. Further tables in
    /// the same file can set `ms jitter`, `% loss`, and `mbit/s` or `MB/s`. Names lose their accents and spaces, so
    /// `São Paulo` is the zone `Sao-Paulo`.
    #[schemars(extend("x-expected" = FILE_EXPECTED))]
    matrix: Option<String>,
    /// Links between zones.
    #[schemars(extend("x-example" = r#"[{zones = ["a", "b"], latency = "40ms"}]"#))]
    pub between: Vec<ZoneLink>,
}

choices! {
    /// A TCP congestion control algorithm.
    pub enum CongestionControl {
        /// Available on every host.
        Reno = "reno",
        /// The default on most Linux systems.
        Cubic = "cubic",
        /// Google's algorithm, based on estimating the bottleneck bandwidth.
        Bbr = "bbr",
    }
}
