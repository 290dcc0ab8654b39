//! Settings and presets for foca.

use std::{
    num::{NonZeroU8, NonZeroU32, NonZeroUsize},
    time::Duration,
};

use foca::{Config, PeriodicParams};
use rumormill_protocol::{
    Error, Preset, Settings, Subject, choices,
    settings::{Integer, Interval, Number, require_shorter},
    subject::{Detector, Gossip, Probes, State, SuspicionTimeout, Timing},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;

use super::{KEY_BYTES, MAX_WRITE_BYTES, PACKET_BYTES};
use crate::common::BaselineTiming;

/// foca settings, named after its `Config` and defaulting to `Config::new_lan`. The two values that
/// scale with cluster size are exposed as multipliers.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FocaSettings {
    /// Interval between a node's probes.
    #[default(Duration::from_secs(1))]
    #[serde(with = "Interval")]
    pub probe_period: Duration,
    /// How long to wait for an ack before probing indirectly.
    #[default(Duration::from_millis(500))]
    #[serde(with = "Interval")]
    pub probe_rtt: Duration,
    /// Number of peers used for an indirect probe.
    #[default(3)]
    #[serde(with = "Integer::<1, 32>")]
    pub num_indirect_probes: usize,
    /// Scales the suspicion timeout (`suspect_to_down_after`), which is `suspicion_mult` × max(1,
    /// log10(nodes)) × `probe_period`.
    #[default(4.0)]
    #[serde(with = "Number::<1, 100>")]
    pub suspicion_mult: f64,
    /// Interval between gossip rounds (`periodic_gossip.frequency`).
    #[default(Duration::from_millis(200))]
    #[serde(with = "Interval")]
    pub gossip_frequency: Duration,
    /// Gossip fanout (`periodic_gossip.num_members`).
    #[default(3)]
    #[serde(with = "Integer::<1, 64>")]
    pub gossip_members: usize,
    /// Interval between announcements, which request a peer's member list
    /// (`periodic_announce.frequency`).
    #[default(Duration::from_secs(30))]
    #[serde(with = "Interval")]
    pub announce_frequency: Duration,
    /// Number of live members that receive each announcement (`periodic_announce.num_members`).
    #[default(1)]
    #[serde(with = "Integer::<1, 64>")]
    pub announce_members: usize,
    /// Interval between announcements to dead members, which heal partitions
    /// (`periodic_announce_to_down_members.frequency`).
    #[default(Duration::from_secs(65))]
    #[serde(with = "Interval")]
    pub announce_to_down_frequency: Duration,
    /// Number of dead members that receive each announcement
    /// (`periodic_announce_to_down_members.num_members`).
    #[default(2)]
    #[serde(with = "Integer::<1, 64>")]
    pub announce_to_down_members: usize,
    /// Each write and membership update is sent `retransmit_mult` × log10(nodes + 1) times, rounded
    /// down (`max_transmissions`).
    #[default(4)]
    #[serde(with = "Integer::<1, 100>")]
    pub retransmit_mult: usize,
    /// Whether an isolated node announces itself to a former member every `probe_period`. foca
    /// leaves this to the application.
    #[default(AnnounceWhenAlone::On)]
    pub announce_when_alone: AnnounceWhenAlone,
}

choices! {
    /// Whether an isolated node tries to rejoin.
    pub enum AnnounceWhenAlone {
        /// Keep announcing, as foca's author recommends.
        On = "on",
        /// Wait to be contacted.
        Off = "off",
    }
}

/// The settings of `Config::new_wan`.
const WAN: &str = "
    probe_period = '5s'
    probe_rtt = '3s'
    suspicion_mult = 6.0
    gossip_frequency = '500ms'
    gossip_members = 4
    announce_frequency = '60s'
    announce_members = 2
    announce_to_down_frequency = '125s'
    announce_to_down_members = 3";

impl Settings for FocaSettings {
    const PRESETS: &'static [Preset] = &[
        Preset { name: "lan", description: "foca's `Config::new_lan`.", values: "" },
        Preset { name: "wan", description: "foca's `Config::new_wan`.", values: WAN },
    ];

    fn adjust_defaults(&mut self, is_set: impl Fn(&str) -> bool) {
        if !is_set("probe_rtt") && self.probe_rtt >= self.probe_period {
            self.probe_rtt = self.probe_period / 2;
        }
    }

    fn check(&self) -> Result<(), Error> {
        require_shorter(("node.probe_rtt", self.probe_rtt), ("node.probe_period", self.probe_period))
    }

    fn subject(&self) -> Subject {
        Subject {
            period: self.probe_period,
            detector: Detector {
                probes: Some(Probes {
                    interval: Timing { key: "node.probe_period", duration: self.probe_period },
                    timeout: Timing { key: "node.probe_rtt", duration: self.probe_rtt },
                }),
                suspicion_timeout: Some(SuspicionTimeout::Logarithmic(
                    self.probe_period.mul_f64(self.suspicion_mult),
                )),
                ..Detector::default()
            },
            gossip: Gossip {
                interval: self.gossip_frequency,
                fanout: Some(self.gossip_members),
                may_lose_writes: true,
                ..Gossip::default()
            },
            state: State {
                writes_are_events: true,
                write_bytes_max: Some(MAX_WRITE_BYTES - KEY_BYTES),
                ..State::default()
            },
            ..Subject::default()
        }
    }
}

/// Configuration for a [`Foca`](super::Foca) node.
#[derive(Clone, Debug, PartialEq)]
pub struct FocaConfig {
    /// Settings from the scenario.
    pub settings: FocaSettings,
    /// Cluster size, which scales the suspicion timeout and retransmit count.
    pub nodes: usize,
}

impl FocaConfig {
    pub(super) const fn timing(&self) -> BaselineTiming {
        let FocaSettings { probe_period, probe_rtt, suspicion_mult, .. } = self.settings;
        BaselineTiming { protocol_period: probe_period, probe_timeout: probe_rtt, suspicion_mult }
    }

    pub(super) fn swim(&self) -> Config {
        let settings = &self.settings;
        let at_least_one = |number: usize| NonZeroUsize::new(number).unwrap_or(NonZeroUsize::MIN);
        let periodic =
            |frequency, members| Some(PeriodicParams { frequency, num_members: at_least_one(members) });
        let nodes = u32::try_from(self.nodes).ok().and_then(NonZeroU32::new).unwrap_or(NonZeroU32::MIN);
        let transmissions = settings.retransmit_mult as f64 * (f64::from(nodes.get()) + 1.0).log10();

        Config {
            probe_period: settings.probe_period,
            probe_rtt: settings.probe_rtt,
            num_indirect_probes: at_least_one(settings.num_indirect_probes),
            // The cast saturates, so this clamps to 1..=255.
            max_transmissions: NonZeroU8::new(transmissions as u8).unwrap_or(NonZeroU8::MIN),
            suspect_to_down_after: self.timing().suspicion_timeout(self.nodes),
            max_packet_size: at_least_one(PACKET_BYTES),
            periodic_gossip: periodic(settings.gossip_frequency, settings.gossip_members),
            periodic_announce: periodic(settings.announce_frequency, settings.announce_members),
            periodic_announce_to_down_members: periodic(
                settings.announce_to_down_frequency,
                settings.announce_to_down_members,
            ),
            ..Config::new_lan(nodes)
        }
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn the_defaults_equal_those_of_new_lan() {
        let config = FocaConfig { settings: FocaSettings::default(), nodes: 500 };
        let expected = Config::new_lan(NonZeroU32::new(500).expect("500 nodes"));
        let expected = Config { max_packet_size: config.swim().max_packet_size, ..expected };
        assert_eq!(format!("{:?}", config.swim()), format!("{expected:?}"));
    }

    #[test]
    fn the_wan_preset_has_the_settings_of_new_wan() {
        let config = FocaConfig {
            settings: WAN
                .parse::<rumormill_protocol::settings::Table>()
                .expect("TOML")
                .try_into()
                .expect("a preset"),
            nodes: 500,
        };
        let wan = Config::new_wan(NonZeroU32::new(500).expect("500 nodes"));
        let wan = Config { max_packet_size: config.swim().max_packet_size, ..wan };
        assert_eq!(format!("{:?}", config.swim()), format!("{wan:?}"));
    }
}
