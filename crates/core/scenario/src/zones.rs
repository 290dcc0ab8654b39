//! Assigns nodes to zones (`[[zones]]`) and configures the links between them (`[[network.between]]`).

use std::{collections::BTreeMap, time::Duration};

use humantime::parse_duration;
use rumormill_protocol::{DeclaredSettings, NodeId, ZONES_MAX};
use toml::{Table, Value};

use crate::{
    NetworkSettings, NodeSelector, Rate, Scenario, ScenarioError, node_selector::UnknownZone, values,
};

/// How far zone sizes may deviate from 100% in total, since thirds can't be written exactly.
const SUM_TOLERANCE_PERCENT: f64 = 0.05;

/// The keys of `[network]` that can be set for a pair of zones.
pub(crate) const PAIR_KEYS: [&str; 4] = ["latency", "jitter", "loss", "rate"];

/// A set of colocated nodes, such as an availability zone, region or rack.
#[derive(Clone, Debug, PartialEq)]
pub struct Zone {
    /// The zone's name.
    pub name: String,
    /// The size of the zone, as a number of nodes or a percentage.
    nodes: NodeSelector,
}

/// The network between two zones.
#[derive(Clone, Debug, PartialEq)]
pub struct ZoneLink {
    /// The names of the zones.
    pub zones: [String; 2],
    /// The `[network]` overrides for this link.
    pub(crate) set: Table,
}

/// Checks the value of `zones` in a scenario file or option.
pub(crate) fn accept(value: Value) -> Result<Value, ScenarioError> {
    const EXPECTED: &str = "a list of up to 64 tables such as [{name = \"a\", nodes = \"50%\"}, …]";
    match value.as_array() {
        Some(list) if list.len() <= ZONES_MAX && list.iter().all(Zone::is_valid) => Ok(value),
        _ => Err(ScenarioError::invalid_value("zones", &value, EXPECTED)),
    }
}

/// Drops a topology's links to any zone that the layer's `own` zone list omits.
pub(crate) fn keep(topology: &mut Table, own: &Value) -> Result<(), ScenarioError> {
    let own: Vec<_> = Zone::read_all(Some(own)).into_iter().map(|zone| zone.name).collect();
    let known = Zone::read_all(topology.get("zones"));
    if let Some(name) = own.iter().find(|name| known.iter().all(|zone| zone.name != **name)) {
        return Err(unknown_zone_error("zones.name", name, &known));
    }

    if let Some(Value::Array(pairs)) =
        topology.get_mut("network").and_then(|network| network.get_mut("between"))
    {
        pairs.retain(|pair| {
            ZoneLink::read(pair).is_some_and(|pair| pair.zones.iter().all(|name| own.contains(name)))
        });
    }
    Ok(())
}

impl Zone {
    /// Whether a value has a name and a size, and nothing else.
    fn is_valid(value: &Value) -> bool {
        let Some(Self { name, nodes }) = Self::read(value) else { return false };
        let is_size = matches!(nodes, NodeSelector::Count(_) | NodeSelector::Percent(_));
        values::is_name(&name) && is_size && value.as_table().is_some_and(|table| table.len() == 2)
    }

    fn read(value: &Value) -> Option<Self> {
        let name = value.get("name")?.as_str()?.to_owned();
        Some(Self { name, nodes: NodeSelector::try_from(value.get("nodes")?.clone()).ok()? })
    }

    /// Formats the zone for a scenario file.
    pub(crate) fn to_toml(&self) -> String {
        let name = Value::from(self.name.as_str());
        let nodes = Value::from(self.nodes.clone());
        format!("\n[[zones]]\nname = {name}\nnodes = {nodes}\n")
    }

    /// Reads the zones of a list that [`accept`] has checked.
    pub(crate) fn read_all(list: Option<&Value>) -> Vec<Self> {
        list.and_then(Value::as_array).into_iter().flatten().filter_map(Self::read).collect()
    }
}

impl ZoneLink {
    pub(crate) fn read(value: &Value) -> Option<Self> {
        let mut set = value.as_table()?.clone();
        let names = set.remove("zones")?;
        let names = names.as_array()?.iter().map(|name| name.as_str().map(str::to_owned));
        Some(Self { zones: names.collect::<Option<Vec<_>>>()?.try_into().ok()?, set })
    }

    /// Formats the pair for a scenario file.
    pub(crate) fn to_toml(&self) -> String {
        let names = Value::from(self.zones.to_vec());
        let set = self.set.iter().map(|(name, value)| format!("{name} = {value}\n"));
        format!("\n[[network.between]]\nzones = {names}\n{}", set.collect::<String>())
    }

    /// Reads the pairs of a list that [`pairs`](crate::lists::pairs) has checked.
    pub(crate) fn read_all(list: Option<&Value>) -> Vec<Self> {
        list.and_then(Value::as_array).into_iter().flatten().filter_map(Self::read).collect()
    }

    /// The link's latency override, if any.
    pub(crate) fn latency(&self) -> Option<Duration> {
        parse_duration(self.set.get("latency")?.as_str()?).ok()
    }

    /// Whether the link connects these zones, in either direction.
    fn connects(&self, from: &str, to: &str) -> bool {
        self.zones == [from, to] || self.zones == [to, from]
    }
}

impl Scenario {
    /// The effective network settings between two indexes into [`zones`](Self::zones), which may be equal.
    /// Unlike the other settings, `rate` is not inherited from `[network]`.
    pub fn network_between(&self, from: usize, to: usize) -> NetworkSettings {
        let from = self.zones[from].name.as_str();
        let to = self.zones[to].name.as_str();
        let same_direction = self.between.iter().find(|pair| pair.zones == [from, to]);
        let pair = same_direction.or_else(|| self.between.iter().find(|pair| pair.zones == [to, from]));

        let common = NetworkSettings::SETTINGS.iter().zip(self.network.values());
        let mut common =
            common.map(|(setting, value)| if setting.name == "rate" { (setting.default)() } else { value });
        NetworkSettings::read(|setting| {
            let common = common.next().expect("settings are read in their order");
            let pair_value = pair.and_then(|pair| pair.set.get(setting.name));
            pair_value.and_then(|pair_value| values::read(&setting.range, pair_value)).unwrap_or(common)
        })
    }

    /// Doubles every bandwidth limit, including group and cross-zone limits.
    pub fn double_link_rates(&mut self) {
        let doubled =
            |rate: Rate| Rate { bits_per_second: rate.bits_per_second.map(|bits| bits.saturating_mul(2)) };

        let group_rates = self
            .groups
            .iter_mut()
            .flat_map(|group| [&mut group.uplink_rate, &mut group.downlink_rate])
            .flatten();
        for rate in group_rates.chain([&mut self.network.rate, &mut self.network.downlink_rate]) {
            *rate = doubled(*rate);
        }

        for value in self.between.iter_mut().filter_map(|pair| pair.set.get_mut("rate")) {
            if let Some(rate) = value.as_str().and_then(|text| text.parse().ok()) {
                *value = doubled(rate).to_string().into();
            }
        }
    }

    /// Whether each pair of zones has its own latency, so that `network.latency` has no effect.
    pub(crate) fn has_all_latencies(&self) -> bool {
        let has = |zone: &Zone, other: &Zone| {
            self.between
                .iter()
                .any(|pair| pair.connects(&zone.name, &other.name) && pair.set.contains_key("latency"))
        };
        !self.zones.is_empty()
            && self.zones.iter().all(|zone| self.zones.iter().all(|other| has(zone, other)))
    }

    /// The highest latency between any two nodes, excluding jitter.
    pub fn latency_max(&self) -> Duration {
        self.zone_latencies().max().unwrap_or(self.network.latency)
    }

    /// The largest sum of latency and jitter between any two nodes.
    pub(crate) fn delay_max(&self) -> Duration {
        let zones = self.zones.len();
        let paths = (0..zones).flat_map(|from| (0..zones).map(move |to| self.network_between(from, to)));
        paths
            .map(|path| path.latency + path.jitter)
            .max()
            .unwrap_or(self.network.latency + self.network.jitter)
    }

    /// The lowest latency between any two nodes.
    pub fn latency_min(&self) -> Duration {
        self.zone_latencies().min().unwrap_or(self.network.latency)
    }

    /// The latency from each zone to each zone.
    fn zone_latencies(&self) -> impl Iterator<Item = Duration> {
        let zones = self.zones.len();
        (0..zones).flat_map(move |from| (0..zones).map(move |to| self.network_between(from, to).latency))
    }

    /// Maps each node ID to an index into [`zones`](Self::zones). Empty without zones.
    ///
    /// Zones are interleaved, which spreads the seed nodes across them. Nodes that join later are distributed
    /// in the same proportions.
    pub fn zone_of_nodes(&self) -> Vec<u8> {
        self.zone_of_first(self.total_nodes())
    }

    /// Like [`zone_of_nodes`](Self::zone_of_nodes), for the first `count` nodes. Safe to call before
    /// validation.
    fn zone_of_first(&self, count: usize) -> Vec<u8> {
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

    /// Checks the names and sizes of zones, and the pairs of zones.
    pub(crate) fn check_zones(&self) -> Result<(), ScenarioError> {
        for (index, zone) in self.zones.iter().enumerate() {
            if self.zones[..index].iter().any(|other| other.name == zone.name) {
                let problem = format!("defines zone `{}` twice", zone.name);
                return Err(ScenarioError::conflict("zones", problem, "give each zone a unique name"));
            }
        }

        if !self.zones.is_empty()
            && let Err(fraction) = sizes(&self.zones, self.cluster.nodes)
        {
            let problem = format!("adds up to {fraction}% of {} nodes", self.cluster.nodes);
            return Err(ScenarioError::conflict(
                "zones.nodes",
                problem,
                "adjust the zone sizes to add up to 100%",
            ));
        }

        for (index, pair) in self.between.iter().enumerate() {
            if let Some(name) = pair.zones.iter().find(|name| self.zone(name).is_none()) {
                return Err(unknown_zone_error("network.between.zones", name, &self.zones));
            }
            if self.between[..index].iter().any(|earlier| earlier.zones == pair.zones) {
                let problem = format!("defines the link between {} twice", pair.zones.join(" and "));
                return Err(ScenarioError::conflict("network.between", problem, "merge the two entries"));
            }
        }

        Ok(())
    }

    /// Resolves zone names in faults, groups and writes to node IDs.
    pub(crate) fn resolve_zones(&mut self) -> Result<(), ScenarioError> {
        let zone_by_node = self.zone_of_first(self.cluster.nodes);
        let mut nodes_by_zone: BTreeMap<&str, Vec<NodeId>> =
            self.zones.iter().map(|zone| (zone.name.as_str(), Vec::new())).collect();
        for (&zone, number) in zone_by_node.iter().zip(0..) {
            nodes_by_zone.entry(&self.zones[usize::from(zone)].name).or_default().push(NodeId(number));
        }

        for fault in &mut self.faults {
            for selector in [Some(&mut fault.nodes), fault.other_side.as_mut()].into_iter().flatten() {
                let resolved = selector.resolve(&nodes_by_zone);
                resolved
                    .map_err(|UnknownZone(name)| unknown_zone_error("fault.nodes", &name, &self.zones))?;
            }
        }

        for group in &mut self.groups {
            let resolved = group.nodes.resolve(&nodes_by_zone);
            resolved.map_err(|UnknownZone(name)| unknown_zone_error("group.nodes", &name, &self.zones))?;
        }

        for write in &mut self.writes {
            if let Some(zone) = &write.zone {
                let first = nodes_by_zone.get(zone.as_str()).and_then(|nodes| nodes.first());
                write.node = Some(*first.ok_or_else(|| unknown_zone_error("write.node", zone, &self.zones))?);
            }
        }

        Ok(())
    }

    fn zone(&self, name: &str) -> Option<&Zone> {
        self.zones.iter().find(|zone| zone.name == name)
    }
}

fn unknown_zone_error(key: &str, name: &str, zones: &[Zone]) -> ScenarioError {
    let names: Vec<_> = zones.iter().map(|zone| zone.name.as_str()).collect();
    let hint = if names.is_empty() {
        "define zones with `[[zones]]` or `topology`".to_owned()
    } else {
        format!("available zones: {}", names.join(", "))
    };
    ScenarioError::conflict(key, format!("refers to unknown zone `{name}`"), &hint)
}

/// Computes each zone's node count. If the sizes don't add up to 100%, the error is their total percentage.
fn sizes(zones: &[Zone], nodes: usize) -> Result<Vec<usize>, f64> {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing;

    fn scenario(settings: &[&str]) -> Result<Scenario, ScenarioError> {
        let mut builder = testing::builder();
        settings.iter().try_for_each(|setting| builder.set(setting))?;
        builder.finish()
    }

    #[test]
    fn zones_are_proportional_and_seeds_span_them() {
        let zones =
            r#"zones=[{name="eu", nodes="50%"}, {name="us", nodes="30%"}, {name="asia", nodes="20%"}]"#;
        for nodes in [10, 11, 997] {
            let assigned = scenario(&[&format!("cluster.nodes={nodes}"), zones])
                .expect("a valid scenario")
                .zone_of_nodes();

            for (zone, fraction) in [(0, 0.5), (1, 0.3), (2, 0.2)] {
                let count = assigned.iter().filter(|own| **own == zone).count() as f64;
                assert!(
                    (count - fraction * f64::from(nodes)).abs() < 1.0,
                    "{count} of {nodes} nodes in zone {zone}"
                );
            }
            assert_eq!(assigned[..3].iter().sum::<u8>(), 3, "one in each zone");
        }
    }

    #[test]
    fn zone_sizes_that_do_not_add_up_to_all_nodes_are_rejected() {
        for (sizes, sum) in [("\"40%\",\"50%\"", "90%"), ("60,\"50%\"", "110%"), ("60,39", "99%")] {
            let sizes: Vec<_> = sizes.split(',').collect();
            let zones =
                format!("zones=[{{name=\"a\", nodes={}}}, {{name=\"b\", nodes={}}}]", sizes[0], sizes[1]);
            let error = scenario(&[&zones]).expect_err("not all nodes have a zone");
            assert_eq!(testing::conflict_key(&error), "zones.nodes");
            assert!(error.to_string().contains(sum), "{error}");
        }
        assert!(scenario(&["topology=three-zones", "cluster.nodes=7"]).is_ok());
    }

    #[test]
    fn too_many_crashes_are_rejected_with_and_without_zones() {
        let crash = r#"fault=[{at="1s", kind="crash", nodes=200}]"#;
        let [without, with] = ["none", "three-zones"].map(|topology| {
            let rejected = scenario(&[&format!("topology={topology}"), crash]);
            rejected.expect_err("there are 100 nodes").to_string()
        });
        assert_eq!(with, without);
    }

    #[test]
    fn a_scenario_with_zones_round_trips() {
        let settings = [
            "topology=three-regions",
            concat!(
                r#"fault=[{at="1s", kind="partition", for="5s", between=["zone:a", ["zone:b", 2]]}, "#,
                r#"{at="9s", kind="crash", nodes="zone:c"}]"#
            ),
        ];
        let first = scenario(&settings).expect("a valid scenario");

        let mut builder = testing::builder();
        builder.overlay(&first.to_toml()).expect("it was just printed");
        assert_eq!(builder.finish().expect("the same scenario"), first);
        assert_eq!(first.network_between(2, 0).latency, Duration::from_micros(61_500));

        let faults = &first.plan.faults;
        assert_eq!(
            (faults[0].nodes.len(), faults[1].nodes.len()),
            (68, 33),
            "zones a and b with one node of c, and c"
        );

        let unknown =
            scenario(&["fault=[{at=\"1s\", kind=\"crash\", nodes=\"zone:x\"}]"]).expect_err("no zones");
        assert_eq!(testing::conflict_key(&unknown), "fault.nodes");
        assert!(unknown.to_string().contains("`x`"), "{unknown}");
    }
}
