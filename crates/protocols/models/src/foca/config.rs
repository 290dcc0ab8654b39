use std::{
    num::{NonZeroU8, NonZeroU32, NonZeroUsize},
    time::Duration,
};

use foca::{Config, PeriodicParams};
use rumormill_protocol::{
    Preset, ProtocolTraits, Range, SettingConflict, SettingValue, Settings, choices, settings,
};

use super::{KEY_BYTES, PACKET_BYTES, WRITE_BYTES_MAX};
use crate::timing::{BaselineTiming, milliseconds};

settings! {
    /// The settings of foca that a scenario can change, with the names of foca's `Config`. The defaults are
    /// those of `Config::new_lan`. Two of its values depend on the number of nodes, so there are multipliers
    /// for them.
    pub struct FocaSettings {
        /// Time between two probes by one node.
        probe_period: Duration = Duration::from_secs(1), Range::INTERVAL;
        /// How long a probe waits for its answer before other nodes are asked to probe too.
        probe_rtt: Duration = Duration::from_millis(500), Range::INTERVAL;
        /// Number of other nodes that are asked to probe a node that does not answer.
        num_indirect_probes: usize = 3, Range::integer(1, 32);
        /// Suspicion timeout (suspect_to_down_after) = `suspicion_mult` × max(1, log10(nodes)) × `probe_period`.
        suspicion_mult: f64 = 4.0, Range::number(1.0, 100.0);
        /// Time between two rounds of gossip (periodic_gossip.frequency).
        gossip_frequency: Duration = Duration::from_millis(200), Range::INTERVAL;
        /// Number of members that one round of gossip goes to (periodic_gossip.num_members).
        gossip_members: usize = 3, Range::integer(1, 64);
        /// Time between two requests of a node for the members that others know (periodic_announce.frequency).
        announce_frequency: Duration = Duration::from_secs(30), Range::INTERVAL;
        /// Number of live members that get such a request (periodic_announce.num_members).
        announce_members: usize = 1, Range::integer(1, 64);
        /// Time between two attempts to reach dead members, which heal a split cluster
        /// (periodic_announce_to_down_members.frequency).
        announce_to_down_frequency: Duration = Duration::from_secs(65), Range::INTERVAL;
        /// Number of dead members that one attempt goes to (periodic_announce_to_down_members.num_members).
        announce_to_down_members: usize = 2, Range::integer(1, 64);
        /// Each write and each update about a member is sent `retransmit_mult` × log10(nodes + 1) times,
        /// rounded down (max_transmissions).
        retransmit_mult: usize = 4, Range::integer(1, 100);
        /// Whether a node without live members announces itself to those that it knew, once per `probe_period`.
        /// foca leaves this to applications.
        announce_when_alone: AnnounceWhenAlone = AnnounceWhenAlone::On, AnnounceWhenAlone::RANGE;
        /// How writes spread over the members that foca knows.
        broadcast: BroadcastMethod = BroadcastMethod::Foca, BroadcastMethod::RANGE, Cluster;
        /// With `broadcast = "plumtree"`, a node that gets more duplicates of a write than this number
        /// removes their sender from its tree.
        prune_threshold: u32 = 5, Range::integer(0, 1_000);
        /// With `broadcast = "plumtree"`, a node gets its writes directly from a peer that announced a write,
        /// if the write itself came with more than this number of additional hops. 0 switches this off.
        optimization_threshold: u32 = 0, Range::integer(0, 1_000);
    }
}

choices! {
    /// Whether a node without live members announces itself.
    pub enum AnnounceWhenAlone {
        /// As the author of foca advises.
        On = "on",
        /// It waits until another node contacts it.
        Off = "off",
    }
}

choices! {
    /// How writes spread over the members that foca knows.
    pub enum BroadcastMethod {
        /// In foca's packets.
        Foca = "foca",
        /// Each node sends a new write several times to random members, as Corrosion does by default.
        Push = "push",
        /// Each node sends a new write to its peers in a tree, and announces it to others, as Corrosion does with Plumtree.
        Plumtree = "plumtree",
    }
}

/// The settings of Corrosion (`make_foca_config`). All but the last are those of `Config::new_wan`.
const CORROSION: &[(&str, SettingValue)] = &[
    milliseconds("probe_period", 5_000),
    milliseconds("probe_rtt", 3_000),
    ("suspicion_mult", SettingValue::Number(6.0)),
    milliseconds("gossip_frequency", 500),
    ("gossip_members", SettingValue::Integer(4)),
    milliseconds("announce_frequency", 60_000),
    ("announce_members", SettingValue::Integer(2)),
    milliseconds("announce_to_down_frequency", 125_000),
    ("announce_to_down_members", SettingValue::Integer(3)),
    ("broadcast", SettingValue::Name(BroadcastMethod::Push.name())),
];

impl Settings for FocaSettings {
    const PRESETS: &'static [Preset] = &[
        Preset { name: "lan", description: "foca's `Config::new_lan`.", values: &[] },
        Preset {
            name: "wan",
            description: "foca's `Config::new_wan`.",
            values: CORROSION.split_at(CORROSION.len() - 1).0,
        },
        Preset {
            name: "corrosion",
            description: "`wan`, with the broadcasts of Corrosion.",
            values: CORROSION,
        },
    ];

    fn fit(&mut self, is_set: impl Fn(&str) -> bool) {
        if !is_set("probe_rtt") && self.probe_rtt >= self.probe_period {
            self.probe_rtt = self.probe_period / 2;
        }
    }

    fn check(&self) -> Result<(), SettingConflict> {
        if self.probe_rtt < self.probe_period {
            return Ok(());
        }
        let problem =
            format!("is {:?}, not below node.probe_period of {:?}", self.probe_rtt, self.probe_period);
        Err(SettingConflict { setting: "probe_rtt", problem, fix: "lower it, or lengthen the period" })
    }

    fn traits(&self) -> ProtocolTraits {
        ProtocolTraits {
            period: self.probe_period,
            probe_timeout: Some(self.probe_rtt),
            gossip_interval: self.gossip_frequency,
            writes_are_events: true,
            write_bytes_max: Some(WRITE_BYTES_MAX - KEY_BYTES),
            may_lose_writes: true,
            sends_single_writes: self.broadcast != BroadcastMethod::Foca,
            ..ProtocolTraits::default()
        }
    }
}

/// The settings of a [`Foca`](super::Foca) node, and the values that foca derives from them.
#[derive(Clone, Debug, PartialEq)]
pub struct FocaConfig {
    /// The settings of the scenario.
    pub settings: FocaSettings,
    /// The number of nodes, from which foca computes some values.
    pub nodes: usize,
}

impl FocaConfig {
    pub(super) const fn timing(&self) -> BaselineTiming {
        let FocaSettings { probe_period, probe_rtt, suspicion_mult, .. } = self.settings;
        BaselineTiming { protocol_period: probe_period, probe_timeout: probe_rtt, suspicion_mult }
    }

    pub(super) fn swim(&self) -> Config {
        let settings = &self.settings;
        let one_at_least = |number: usize| NonZeroUsize::new(number).unwrap_or(NonZeroUsize::MIN);
        let periodic =
            |frequency, members| Some(PeriodicParams { frequency, num_members: one_at_least(members) });
        let nodes = u32::try_from(self.nodes).ok().and_then(NonZeroU32::new).unwrap_or(NonZeroU32::MIN);
        let transmissions = settings.retransmit_mult as f64 * (f64::from(nodes.get()) + 1.0).log10();
        Config {
            probe_period: settings.probe_period,
            probe_rtt: settings.probe_rtt,
            num_indirect_probes: one_at_least(settings.num_indirect_probes),
            // Values outside of the range are replaced by the nearest valid one.
            max_transmissions: NonZeroU8::new(transmissions as u8).unwrap_or(NonZeroU8::MIN),
            suspect_to_down_after: self.timing().suspicion_timeout(self.nodes),
            max_packet_size: one_at_least(PACKET_BYTES),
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
    use rumormill_protocol::Declared;

    use super::*;

    #[test]
    fn the_defaults_equal_those_of_new_lan() {
        let config = FocaConfig { settings: FocaSettings::default(), nodes: 500 };
        let usual = Config::new_lan(NonZeroU32::new(500).expect("500 nodes"));
        let usual = Config { max_packet_size: config.swim().max_packet_size, ..usual };
        assert_eq!(format!("{:?}", config.swim()), format!("{usual:?}"));
    }

    #[test]
    fn corrosion_has_the_settings_of_new_wan() {
        let config = FocaConfig { settings: FocaSettings::from_values(CORROSION), nodes: 500 };
        let wan = Config::new_wan(NonZeroU32::new(500).expect("500 nodes"));
        let wan = Config { max_packet_size: config.swim().max_packet_size, ..wan };
        assert_eq!(format!("{:?}", config.swim()), format!("{wan:?}"));
    }
}
