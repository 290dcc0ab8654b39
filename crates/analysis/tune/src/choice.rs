//! The settings that `tune` changes, and the steps in which it changes them.

use std::time::Duration;

use rumormill_models::MemberlistSettings;
use rumormill_protocol::{Declared, Product, SettingValue, Settings};
use rumormill_scenario::{ProtocolSettings, ScenarioBuilder, ScenarioError, import::shown};

/// The values to try, besides the current ones. `gossip_interval` and `gossip_nodes` are missing, because they change the bytes by less than 3 %.
const PROBE_INTERVALS_MS: [u64; 17] = [
    250, 500, 750, 1_000, 1_250, 1_500, 1_750, 2_000, 2_500, 3_000, 4_000, 5_000, 6_000, 8_000, 10_000,
    15_000, 20_000,
];
const SUSPICION_MULTS: [usize; 6] = [2, 3, 4, 5, 6, SUSPICION_MULT_MAX];
pub(crate) const SUSPICION_MULT_MAX: usize = 8;
const RETRANSMIT_MULTS: [usize; 4] = [4, 5, 6, 8];

/// The largest value of `suspicion_mult` in a scenario.
const SUSPICION_MULT_LIMIT: usize = 64;

/// A recommendation changes at most this many settings.
const CHANGES_MAX: usize = 3;

/// The setting that stands for several others.
const PRESET: &str = "preset";

/// Values for the settings that `tune` changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Choice {
    /// The preset, if the product has a key for it instead of keys for single settings.
    preset: Option<&'static str>,
    pub(crate) probe_interval: Duration,
    probe_timeout: Duration,
    pub(crate) suspicion_mult: usize,
    pub(crate) retransmit_mult: usize,
}

impl Choice {
    /// The settings of a node.
    pub(crate) fn from_settings(node: &ProtocolSettings, product: Option<&Product>) -> Self {
        let preset = node.preset.filter(|_| product.is_some_and(Product::has_only_presets));
        Self { preset, ..Self::single(&node.read()) }
    }

    const fn single(settings: &MemberlistSettings) -> Self {
        let &MemberlistSettings { probe_interval, probe_timeout, suspicion_mult, retransmit_mult, .. } =
            settings;
        Self { preset: None, probe_interval, probe_timeout, suspicion_mult, retransmit_mult }
    }

    fn from_preset(name: &'static str) -> Self {
        let values = preset_values(name);
        let settings = MemberlistSettings::read(|setting| {
            let own = values.iter().find(|(own, _)| *own == setting.name);
            own.map_or_else(setting.default, |(_, value)| *value)
        });
        Self { preset: Some(name), ..Self::single(&settings) }
    }

    /// All combinations with few changes that users of the product can make, without these settings themselves. Empty if the product
    /// fixes its settings.
    pub(crate) fn alternatives(self, product: Option<&Product>) -> Vec<Self> {
        let mut all = Vec::new();
        for probe_interval in with(product, "probe_interval", &intervals(), self.probe_interval) {
            let probe_timeout = self.fitting_timeout(probe_interval);
            if probe_timeout != self.probe_timeout && !can_change(product, "probe_timeout") {
                continue;
            }
            for suspicion_mult in with(product, "suspicion_mult", &SUSPICION_MULTS, self.suspicion_mult) {
                for retransmit_mult in
                    with(product, "retransmit_mult", &RETRANSMIT_MULTS, self.retransmit_mult)
                {
                    all.push(Self { probe_interval, probe_timeout, suspicion_mult, retransmit_mult, ..self });
                }
            }
        }
        all.extend(self.presets(product));
        all.retain(|choice| *choice != self && choice.changes(self).len() <= CHANGES_MAX);
        all
    }

    /// The settings that users of the product can choose for a longer or shorter suspicion, from the shortest one to the longest one. These
    /// settings themselves are among them.
    pub(crate) fn suspicions(self, product: Option<&Product>) -> Vec<Self> {
        let mut all = vec![self];
        if can_change(product, "suspicion_mult") {
            let mults = 1..=SUSPICION_MULT_LIMIT;
            all.extend(mults.map(|suspicion_mult| Self { suspicion_mult, ..self }));
        } else if can_change(product, "probe_interval") {
            for probe_interval in intervals() {
                let probe_timeout = self.fitting_timeout(probe_interval);
                all.push(Self { probe_interval, probe_timeout, ..self });
            }
        } else {
            all.extend(self.presets(product));
        }
        all.sort_by_key(|choice| choice.probe_interval * choice.suspicion_mult as u32);
        all.dedup();
        all
    }

    /// The presets of a product that has a key for them.
    fn presets(self, product: Option<&Product>) -> impl Iterator<Item = Self> {
        let names = product.filter(|_| self.preset.is_some()).map_or(&[][..], |product| product.presets);
        names.iter().map(|name| Self::from_preset(name))
    }

    /// The shortest suspicion in a cluster of this size, in seconds.
    pub(crate) fn suspicion_seconds(self, nodes: usize) -> f64 {
        self.probe_interval.as_secs_f64() * self.suspicion_mult as f64 * (nodes as f64).log10().max(1.0)
    }

    /// The probe timeout for another interval. A third of the interval must be left for indirect probes. Otherwise each lost packet makes a live
    /// node suspected.
    fn fitting_timeout(self, probe_interval: Duration) -> Duration {
        match self.probe_timeout * 3 <= probe_interval * 2 {
            true => self.probe_timeout,
            false => probe_interval * 2 / 5,
        }
    }

    /// The single settings with their values.
    const fn values(self) -> [(&'static str, SettingValue); 4] {
        [
            ("probe_interval", SettingValue::Duration(self.probe_interval)),
            ("probe_timeout", SettingValue::Duration(self.probe_timeout)),
            ("suspicion_mult", SettingValue::Whole(self.suspicion_mult as u64)),
            ("retransmit_mult", SettingValue::Whole(self.retransmit_mult as u64)),
        ]
    }

    /// Gives the nodes of a scenario these settings.
    pub(crate) fn apply(self, builder: &mut ScenarioBuilder) -> Result<(), ScenarioError> {
        let preset_settings = self.preset.map_or_else(Vec::new, preset_values);
        if let Some(preset) = self.preset {
            builder.set(&format!("node.{PRESET}={preset}"))?;
        }
        for (name, value) in preset_settings.into_iter().chain(self.values()) {
            builder.set(&format!("node.{name}={}", shown(value)))?;
        }
        Ok(())
    }

    /// The settings that differ from `current`, as text.
    pub(crate) fn words(self, current: Self) -> String {
        let mut words = Vec::new();
        for change in self.changes(current) {
            words.push(format!("{} = {}", change.name, shown(change.after)));
        }
        if words.is_empty() { "the current settings".to_owned() } else { words.join(", ") }
    }

    /// The steps that lead from `current` to these settings. Each step changes one more setting.
    pub(crate) fn changes(self, current: Self) -> Vec<SettingChoice> {
        if let Some(before) = current.preset
            && let Some(after) = self.preset
            && before != after
        {
            let before = SettingValue::Name(before);
            let after = SettingValue::Name(after);
            return vec![SettingChoice { name: PRESET, before, after, reached: self }];
        }
        let mut changes = Vec::new();
        let mut reached = current;
        for ((name, after), (_, before)) in self.values().into_iter().zip(current.values()) {
            if before == after {
                continue;
            }
            match name {
                "probe_interval" => reached.probe_interval = self.probe_interval,
                "probe_timeout" => reached.probe_timeout = self.probe_timeout,
                "suspicion_mult" => reached.suspicion_mult = self.suspicion_mult,
                _ => reached.retransmit_mult = self.retransmit_mult,
            }
            changes.push(SettingChoice { name, before, after, reached });
        }
        changes
    }
}

/// The settings in which presets differ, with their values in one of them.
fn preset_values(name: &str) -> Vec<(&'static str, SettingValue)> {
    let presets = MemberlistSettings::PRESETS;
    let preset_values =
        presets.iter().find(|preset| preset.name == name).map_or(&[][..], |preset| preset.values);
    let mut values = Vec::new();
    for setting in MemberlistSettings::SETTINGS {
        let is_own = |(name, _): &&(&str, SettingValue)| *name == setting.name;
        if presets.iter().any(|preset| preset.values.iter().any(|value| is_own(&value))) {
            let value = preset_values.iter().find(is_own).map_or_else(setting.default, |(_, value)| *value);
            values.push((setting.name, value));
        }
    }
    values
}

fn intervals() -> [Duration; 17] {
    PROBE_INTERVALS_MS.map(Duration::from_millis)
}

/// Whether users can change a setting. Without a product, they can change all.
fn can_change(product: Option<&Product>, setting: &str) -> bool {
    product.is_none_or(|product| product.takes(setting))
}

/// The values to try for a setting, and the current one.
fn with<T: Copy + PartialEq>(product: Option<&Product>, setting: &str, values: &[T], current: T) -> Vec<T> {
    let mut all = if can_change(product, setting) { values.to_vec() } else { Vec::new() };
    if !all.contains(&current) {
        all.push(current);
    }
    all
}

/// A change of one setting.
pub(crate) struct SettingChoice {
    pub(crate) name: &'static str,
    pub(crate) before: SettingValue,
    pub(crate) after: SettingValue,
    /// All settings after this change.
    pub(crate) reached: Choice,
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rumormill_harness::Registry;
    use rumormill_scenario::import::product;

    use super::*;

    /// The settings that `tune` can propose for a product.
    fn proposed(protocol: &str) -> BTreeSet<&'static str> {
        let registry = Registry::new([rumormill_node::all(), rumormill_models::all()]);
        let mut builder = registry.builder();
        builder.set(&format!("protocol={protocol}")).expect("a protocol");
        let scenario = builder.finish().expect("a valid scenario");
        let product = product(&scenario, registry.protocols()).expect("valid defaults");
        let current = Choice::from_settings(&scenario.node, product);
        let all = current.alternatives(product).into_iter().chain(current.suspicions(product));
        all.flat_map(|choice| choice.changes(current)).map(|change| change.name).collect()
    }

    /// Consul documents its keys in `gossip_lan`, Serf its key `profile`, and Alertmanager its options `--cluster.*`. Nomad and Docker Swarm have
    /// none. An address in `CLUSTER_ADVERTISE_ADDR` selects another preset of Weaviate.
    #[test]
    fn only_settings_that_a_product_has_are_proposed() {
        let all = ["probe_interval", "probe_timeout", "retransmit_mult", "suspicion_mult"];
        for (protocol, settings) in [
            ("memberlist", &all[..]),
            ("consul", &all),
            ("serf", &["preset"]),
            ("alertmanager", &["probe_interval", "probe_timeout"]),
            ("nomad", &[]),
            ("swarm", &[]),
            ("loki", &["retransmit_mult"]),
            ("weaviate", &["preset"]),
            ("metallb", &all),
        ] {
            assert_eq!(proposed(protocol), settings.iter().copied().collect(), "{protocol}");
        }
    }
}
