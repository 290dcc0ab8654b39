use std::time::Duration;

use rumormill_protocol::{
    Contradiction, Preset, ProtocolTraits, Range, SettingValue, Settings, Similar, Topics, settings,
};

/// Longest message, in bytes. Ethereum's limit is the same (`MAX_PAYLOAD_SIZE`).
pub(super) const MESSAGE_BYTES_MAX: usize = 10 << 20;

/// Range of the time that a message can wait.
const QUEUE_DURATION: Range = Range::Duration { least: Duration::ZERO, most: Duration::from_secs(600) };

settings! {
    /// The settings of gossipsub, with the names of its specification and the defaults of rust-libp2p.
    pub struct GossipsubSettings {
        /// Wanted number of peers in the mesh of a node (D). Each message goes to these peers.
        d: usize = 6, Range::whole(1, 64);
        /// With fewer peers in its mesh, a node adds some until it has `d` (D_low). If only `d` is set, this is 5/6 of it.
        d_low: usize = 5, Range::whole(1, 64);
        /// With this many peers in its mesh, a node removes some until it has `d` (D_high).
        d_high: usize = 12, Range::whole(1, 128);
        /// Minimum number of peers in the mesh that the node has dialled itself (D_out).
        d_out: usize = 2, Range::whole(0, 32);
        /// Minimum number of peers outside the mesh to which a node announces recent messages at each heartbeat (D_lazy).
        d_lazy: usize = 6, Range::whole(0, 64);
        /// Share of the peers outside the mesh to which a node announces recent messages, if these are more than `d_lazy`.
        gossip_factor: f64 = 0.25, Range::number(0.0, 1.0);
        /// Time between two heartbeats of a node.
        heartbeat_interval: Duration = Duration::from_secs(1), Range::INTERVAL;
        /// Number of heartbeats for which a node keeps a message.
        mcache_len: usize = 5, Range::whole(1, 100);
        /// Number of heartbeats in which a node announces a message.
        mcache_gossip: usize = 3, Range::whole(0, 100);
        /// How long a node remembers that it has had a message.
        seen_ttl: Duration = Duration::from_secs(60), Range::INTERVAL;
        /// How long two nodes do not add each other to their meshes, after one has removed the other.
        prune_backoff: Duration = Duration::from_secs(60), Range::INTERVAL;
        /// Whether a node sends its own messages to all peers, and not only to its mesh.
        flood_publish: bool = true, Range::Flag;
        /// When a node receives a message with more bytes, it tells its mesh at once that it does not want
        /// another copy (IDONTWANT, version 1.2). 0 switches this off, as in version 1.1.
        idontwant_threshold: usize = 1_000, Range::whole(0, MESSAGE_BYTES_MAX as u64);
        /// How long a node validates a message before it forwards it.
        validation_delay: Duration = Duration::ZERO, Range::Duration { least: Duration::ZERO, most: Duration::from_secs(10) };
        /// Whether a node forwards the messages of others. Without it, the node is a free rider, or part of an attack.
        forwards: bool = true, Range::Flag;
        /// Whether a node whose mesh is too small adds a new subscriber immediately.
        /// Otherwise it waits for its next heartbeat, as in go-libp2p.
        graft_subscribers: bool = true, Range::Flag;
        /// Whether a node asks every peer that announces a missing message, as in go-libp2p.
        /// Otherwise it asks one peer at a time.
        iwant_all: bool = false, Range::Flag;
        /// Whether an IDONTWANT removes the message from the queue for this peer.
        /// A connection takes up to 256 KiB before messages wait in this queue.
        idontwant_unqueues: bool = true, Range::Flag;
        /// Maximum number of messages in the queue for a peer. Further ones are dropped.
        queue_length: usize = 5_000, Range::whole(1, 100_000);
        /// How long an own message can wait in the queue for a peer. Then it is dropped. 0 means without limit.
        publish_queue_duration: Duration = Duration::from_secs(5), QUEUE_DURATION;
        /// How long a forwarded message can wait in the queue for a peer. Then it is dropped. 0 means without limit.
        forward_queue_duration: Duration = Duration::from_secs(1), QUEUE_DURATION;
        /// Time after which a TCP connection ends if the peer does not answer. rust-libp2p leaves this to Linux,
        /// which waits for 15 minutes. With go-libp2p, Yamux ends the connection after 40 s.
        connection_timeout: Duration = Duration::from_secs(15 * 60),
            Range::Duration { least: Duration::from_secs(1), most: Duration::from_secs(24 * 60 * 60) };
    }
}

/// The settings of a gossipsub node, and the number of its connections.
#[derive(Clone, Debug, PartialEq)]
pub struct GossipsubConfig {
    /// The settings of the protocol.
    pub settings: GossipsubSettings,
    /// Number of random members that the node dials.
    pub connections: usize,
    /// The topics of all nodes.
    pub topics: Topics,
}

impl Settings for GossipsubSettings {
    const SIMILAR: &'static [Similar] = &[Similar {
        software: &["ethereum", "filecoin", "libp2p"],
        product: None,
        differs: "each network has its own settings, and the model lacks peer scoring and the validation of messages",
    }];

    const PRESETS: &'static [Preset] = &[
        Preset {
            name: "libp2p",
            meaning: "The defaults of rust-libp2p 0.57 (libp2p-gossipsub 0.50).",
            values: &[],
        },
        Preset {
            name: "go-libp2p",
            meaning: "The defaults of go-libp2p-pubsub 0.15. Kubo and Lotus also set `flood_publish`.",
            values: &[
                ("seen_ttl", SettingValue::Duration(Duration::from_secs(120))),
                ("flood_publish", SettingValue::Flag(false)),
                // Go compares 1,024 bytes with the data alone. The topic and two lengths take 11 bytes.
                ("idontwant_threshold", SettingValue::Whole(1_034)),
                ("graft_subscribers", SettingValue::Flag(false)),
                ("iwant_all", SettingValue::Flag(true)),
                ("idontwant_unqueues", SettingValue::Flag(false)),
                ("queue_length", SettingValue::Whole(32)),
                ("publish_queue_duration", SettingValue::Duration(Duration::ZERO)),
                ("forward_queue_duration", SettingValue::Duration(Duration::ZERO)),
                ("connection_timeout", SettingValue::Duration(Duration::from_secs(40))),
            ],
        },
        Preset {
            name: "ethereum",
            meaning: "Ethereum's consensus layer (consensus-specs, phase0/p2p-interface.md). Clients do not flood.",
            values: &[
                ("flood_publish", SettingValue::Flag(false)),
                ("d", SettingValue::Whole(8)),
                ("d_low", SettingValue::Whole(6)),
                ("heartbeat_interval", SettingValue::Duration(Duration::from_millis(700))),
                ("mcache_len", SettingValue::Whole(6)),
                ("seen_ttl", SettingValue::Duration(Duration::from_secs(768))),
            ],
        },
    ];

    fn fit(&mut self, is_set: impl Fn(&str) -> bool) {
        if !is_set("d_low") {
            // This is D_low of both presets.
            self.d_low = (self.d * 5 / 6).max(1);
        }
        if !is_set("d_high") {
            self.d_high = self.d_high.max(self.d);
        }
        if !is_set("d_out") {
            self.d_out = self.d_out.min(self.d / 2).min(self.d_low - 1);
        }
        if !is_set("mcache_gossip") {
            self.mcache_gossip = self.mcache_gossip.min(self.mcache_len);
        }
    }

    fn check(&self) -> Result<(), Contradiction> {
        let rules = [
            (self.d_low <= self.d, "d_low", format!("is {}, above d of {}", self.d_low, self.d)),
            (self.d_high >= self.d, "d_high", format!("is {}, below d of {}", self.d_high, self.d)),
            (
                self.d_out < self.d_low && self.d_out <= self.d / 2,
                "d_out",
                format!("is {}, but it must be below d_low and at most half of d", self.d_out),
            ),
            (
                self.mcache_gossip <= self.mcache_len,
                "mcache_gossip",
                format!("is {}, above mcache_len of {}", self.mcache_gossip, self.mcache_len),
            ),
        ];
        let cache_time = self.heartbeat_interval * (self.mcache_len as u32 - 1);
        if !self.validation_delay.is_zero() && self.validation_delay >= cache_time {
            let problem =
                format!("is {:?}, but a node keeps messages only for {cache_time:?}", self.validation_delay);
            return Err(Contradiction {
                setting: "validation_delay",
                problem,
                fix: "lower it, or raise mcache_len",
            });
        }
        for (is_satisfied, setting, problem) in rules {
            if !is_satisfied {
                return Err(Contradiction { setting, problem, fix: "change one of them" });
            }
        }
        Ok(())
    }

    fn traits(&self) -> ProtocolTraits {
        ProtocolTraits {
            period: self.heartbeat_interval,
            gossip_interval: self.heartbeat_interval,
            has_partial_view: true,
            dials_random_members: true,
            has_discovery: true,
            has_topics: true,
            is_silent_without_writes: true,
            sends_single_writes: true,
            writes_are_events: true,
            write_bytes_max: Some(MESSAGE_BYTES_MAX),
            follows: Some(if self.iwant_all {
                "go-libp2p-pubsub 0.15"
            } else {
                "rust-libp2p's gossipsub 0.50"
            }),
            ..ProtocolTraits::default()
        }
    }
}
