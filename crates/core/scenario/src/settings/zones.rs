//! Assigns nodes to zones (`[[zones]]`) and configures the links between them (`[[network.between]]`).

use std::{collections::BTreeMap, time::Duration};

use itertools::Itertools;
use rumormill_protocol::{
    Error,
    settings::{As, Fraction},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;

use crate::{
    NodeSelector, Rate, Scenario,
    settings::{
        limits::Delay,
        syntax::{name::Name, node_selector::Amount},
    },
};

/// How far zone sizes may deviate from 100% in total, since thirds can't be written exactly.
const SUM_TOLERANCE_PERCENT: f64 = 0.05;

/// A set of colocated nodes, such as an availability zone, region or rack.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(extend("required" = ["name", "nodes"]))]
pub struct Zone {
    /// Zone name, which faults and writes refer to as "zone:NAME".
    #[serde(with = "As::<Name>")]
    pub name: String,
    /// Zone size. The sizes must add up to the whole cluster. Node IDs are interleaved: every zone gets one
    /// node, largest zone first, and the rest are assigned proportionally. With three equal zones, the first
    /// gets nodes 0, 3, 6 and so on.
    #[serde(with = "As::<Amount>")]
    nodes: NodeSelector,
}

/// The `[network]` overrides for a pair of zones.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(extend("required" = ["zones"]))]
pub struct ZoneLink {
    /// The pair of zones. Name the same zone twice to configure traffic within it.
    #[schemars(extend("x-expected" = "a list of two names"))]
    pub zones: [String; 2],
    /// Minimum one-way latency. Defaults to `network.latency`.
    #[serde(with = "Delay")]
    pub latency: Option<Duration>,
    /// Maximum extra latency, drawn at random for each packet. Defaults to `network.jitter`.
    #[serde(with = "Delay")]
    pub jitter: Option<Duration>,
    /// Fraction of packets lost. Defaults to `network.loss`.
    #[serde(with = "Fraction")]
    pub loss: Option<f64>,
    /// Per-node upload bandwidth limit toward the other zone.
    #[serde(with = "As::<Rate>")]
    pub rate: Option<Rate>,
}

/// The effective network between two nodes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct NetworkPath {
    /// Minimum one-way latency.
    pub latency: Duration,
    /// Maximum extra latency.
    pub jitter: Duration,
    /// Fraction of packets lost.
    pub loss: f64,
    /// The bandwidth limit, which applies on top of `network.rate`.
    pub rate: Rate,
}

impl ZoneLink {
    /// Whether the link connects these zones, in either direction.
    fn connects(&self, from: &str, to: &str) -> bool {
        self.zones == [from, to] || self.zones == [to, from]
    }
}

impl Scenario {
    /// The path between two indexes into [`zones`](Self::zones), which may be equal.
    pub fn network_between(&self, from: usize, to: usize) -> NetworkPath {
        let [from, to] = [from, to].map(|index| self.zones[index].name.as_str());
        let link = |zones: [&str; 2]| self.network.between.iter().find(|link| link.zones == zones);
        self.path(link([from, to]).or_else(|| link([to, from])).unwrap_or(&ZoneLink::default()))
    }

    /// The path from each zone to each zone, or the only one if there are no zones.
    pub fn network_paths(&self) -> impl Iterator<Item = NetworkPath> {
        // Searching the list for each pair would take 16 million steps with 64 zones.
        let links = self.network.between.iter().rev().map(|link| (link.zones.each_ref(), link));
        let links: BTreeMap<_, _> = links.collect();
        let names = self.zones.iter().map(|zone| &zone.name);
        let between = names.clone().cartesian_product(names).map(move |(from, to)| {
            let link = links.get(&[from, to]).or_else(|| links.get(&[to, from]));
            self.path(link.copied().unwrap_or(&ZoneLink::default()))
        });
        between.chain(self.zones.is_empty().then(|| self.path(&ZoneLink::default())))
    }

    fn path(&self, link: &ZoneLink) -> NetworkPath {
        NetworkPath {
            latency: link.latency.unwrap_or(self.network.latency),
            jitter: link.jitter.unwrap_or(self.network.jitter),
            loss: link.loss.unwrap_or(self.network.loss),
            rate: link.rate.unwrap_or_default(),
        }
    }

    /// Doubles every bandwidth limit, including group and cross-zone limits.
    pub fn double_link_rates(&mut self) {
        let network = &mut self.network;
        let of_groups =
            self.groups.iter_mut().flat_map(|group| [&mut group.uplink_rate, &mut group.downlink_rate]);
        let of_links = network.between.iter_mut().map(|link| &mut link.rate);

        for rate in of_groups.chain(of_links).flatten().chain([&mut network.rate, &mut network.downlink_rate])
        {
            rate.bits_per_second = rate.bits_per_second.map(|bits| bits.saturating_mul(2));
        }
    }

    /// Whether each pair of zones has its own latency, so that `network.latency` has no effect.
    pub(crate) fn has_all_latencies(&self) -> bool {
        let has = |zone: &Zone, other: &Zone| {
            self.network
                .between
                .iter()
                .any(|pair| pair.connects(&zone.name, &other.name) && pair.latency.is_some())
        };
        !self.zones.is_empty()
            && self.zones.iter().all(|zone| self.zones.iter().all(|other| has(zone, other)))
    }

    /// The highest latency between any two nodes, excluding jitter.
    pub fn latency_max(&self) -> Duration {
        self.network_paths().map(|path| path.latency).max().unwrap_or_default()
    }

    /// The largest sum of latency and jitter between any two nodes.
    pub(crate) fn delay_max(&self) -> Duration {
        self.network_paths().map(|path| path.latency + path.jitter).max().unwrap_or_default()
    }

    /// The lowest latency between any two nodes.
    pub fn latency_min(&self) -> Duration {
        self.network_paths().map(|path| path.latency).min().unwrap_or_default()
    }

    /// Like [`zone_of_nodes`](crate::Case::zone_of_nodes), for the first `count` nodes. Safe to call before
    /// validation.
    pub(crate) fn zone_of_first(&self, count: usize) -> Vec<u8> {
        let Ok(sizes) = sizes(&self.zones, self.cluster.nodes) else { return Vec::new() };
        let nodes = self.cluster.nodes as i64;

        let mut assigned = vec![0; sizes.len()];
        let mut zone_of_nodes = Vec::with_capacity(count);
        for turn in 0..count as i64 {
            // Prefer empty zones, then the zone furthest below its proportional size.
            let open = (0..sizes.len()).filter(|&zone| turn >= nodes || assigned[zone] < sizes[zone] as i64);
            let next = open.max_by_key(|&zone| {
                let deficit = sizes[zone] as i64 * (turn + 1) - assigned[zone] * nodes;
                (assigned[zone] == 0, deficit, std::cmp::Reverse(zone))
            });
            let Some(next) = next else { break };
            assigned[next] += 1;
            zone_of_nodes.push(next as u8);
        }

        zone_of_nodes
    }

    pub(crate) fn zone(&self, name: &str) -> Option<&Zone> {
        self.zones.iter().find(|zone| zone.name == name)
    }
}

pub(crate) fn unknown_zone_error(key: &str, name: &str, zones: &[Zone]) -> Error {
    let names: Vec<_> = zones.iter().map(|zone| zone.name.as_str()).collect();
    let hint = if names.is_empty() {
        "define zones with `[[zones]]` or `topology`".to_owned()
    } else {
        format!("available zones: {}", names.join(", "))
    };
    Error::conflict(key, format!("refers to unknown zone `{name}`"), hint)
}

/// Computes each zone's node count. If the sizes don't add up to 100%, the error is their total percentage.
pub(crate) fn sizes(zones: &[Zone], nodes: usize) -> Result<Vec<usize>, f64> {
    let mut percentages = Vec::with_capacity(zones.len());
    for zone in zones {
        percentages.push(match zone.nodes {
            NodeSelector::Count(count) => 100.0 * count as f64 / nodes as f64,
            NodeSelector::Percent(percent) => percent,
            _ => 0.0,
        });
    }

    let sum = percentages.iter().sum::<f64>();
    let exact: Vec<f64> = percentages.iter().map(|percent| percent * nodes as f64 / 100.0).collect();
    let mut sizes: Vec<usize> = exact.iter().map(|exact| (exact + 1e-9) as usize).collect();

    // Rounding can leave some nodes without a zone. They go to the zones with the largest remainders.
    let mut rest: Vec<usize> =
        (0..zones.len()).filter(|zone| matches!(zones[*zone].nodes, NodeSelector::Percent(_))).collect();
    let remainders: Vec<f64> = exact.iter().zip(&sizes).map(|(exact, &size)| exact - size as f64).collect();
    rest.sort_by(|a, b| remainders[*b].total_cmp(&remainders[*a]));

    let missing = nodes.checked_sub(sizes.iter().sum());
    let adds_up = (sum - 100.0).abs() <= SUM_TOLERANCE_PERCENT;
    let fits = adds_up && missing.is_some_and(|missing| missing == 0 || !rest.is_empty());
    if !fits {
        return Err((sum * 100.0).round() / 100.0);
    }

    for zone in rest.into_iter().cycle().take(missing.unwrap_or(0)) {
        sizes[zone] += 1;
    }
    Ok(sizes)
}
