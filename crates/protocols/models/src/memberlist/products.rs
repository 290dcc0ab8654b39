//! The products that embed memberlist. docs/reference/protocols.md names the version and the source of each default.

use std::time::Duration;

use rumormill_protocol::{FileFormat, Notation, Product, ProductKey, SettingValue};

use super::config::{CONSUL_WAN, MemberChoice, Packets, RejoinWhen, Services, Tags};

/// The setting of products whose agents run Serf.
const SERF: (&str, SettingValue) = ("serf", SettingValue::Flag(true));

/// The key with which Consul and Serf switch network coordinates off.
const COORDINATES: ProductKey = ProductKey {
    notation: Notation::Flag("off", "on"),
    ..ProductKey::same("coordinates", "disable_coordinates")
};

/// The ring of dskit judges its members by their heartbeats. The model shows the opinions of memberlist below the ring.
const DSKIT_LEAVES_OUT: &str = "the ring's heartbeat timeout, and all rings except the ingester ring";

const fn seconds(name: &'static str, seconds: u64) -> (&'static str, SettingValue) {
    (name, SettingValue::Duration(Duration::from_secs(seconds)))
}

/// The setting of products that draw a new name at each start.
const RANDOM_NAME: (&str, SettingValue) = ("randomize_name", SettingValue::Flag(true));

/// The settings of Grafana's dskit in Loki, Mimir and Tempo, with the names of the pods and the heartbeats of the ingesters.
const fn dskit(name: &'static str, heartbeat_seconds: u64) -> [(&'static str, SettingValue); 6] {
    [
        ("packets", SettingValue::Name(Packets::Tcp.name())),
        seconds("probe_interval", 5),
        seconds("probe_timeout", 2),
        ("name", SettingValue::Name(name)),
        RANDOM_NAME,
        seconds("ring_heartbeat_period", heartbeat_seconds),
    ]
}

/// Tempo sets four more defaults.
const TEMPO: [(&str, SettingValue); 10] = joined(&[
    &dskit("tempo-{}-????????", 5),
    &[
        ("retransmit_mult", SettingValue::Whole(2)),
        ("gossip_nodes", SettingValue::Whole(2)),
        seconds("gossip_interval", 1),
        ("compress", SettingValue::Flag(false)),
    ],
]);

/// Joins lists with `N` items in all.
const fn joined<T: Copy, const N: usize>(lists: &[&[T]]) -> [T; N] {
    let mut all = [lists[0][0]; N];
    let mut list = 0;
    let mut filled = 0;
    while list < lists.len() {
        let mut index = 0;
        while index < lists[list].len() {
            all[filled + index] = lists[list][index];
            index += 1;
        }
        filled += index;
        list += 1;
    }
    assert!(filled == N, "the lists have fewer items");
    all
}

/// dskit adds eight random letters to each name.
const fn name_of_pod(path: &'static str) -> ProductKey {
    ProductKey { notation: Notation::Name { region: None, suffix: "-????????" }, ..ProductKey::name(path) }
}

/// The settings of dskit in the configuration file.
const DSKIT_KEYS: &[ProductKey] = &[
    ProductKey::same("gossip_nodes", "memberlist.gossip_nodes"),
    ProductKey::same("gossip_interval", "memberlist.gossip_interval"),
    ProductKey::same("gossip_to_the_dead_time", "memberlist.gossip_to_dead_nodes_time"),
    ProductKey::same("dead_node_reclaim_time", "memberlist.dead_node_reclaim_time"),
    ProductKey::same("retransmit_mult", "memberlist.retransmit_factor"),
    ProductKey::same("push_pull_interval", "memberlist.pull_push_interval"),
    ProductKey::same("rejoin_interval", "memberlist.rejoin_interval"),
    ProductKey::same("compress", "memberlist.compression_enabled"),
    ProductKey {
        notation: Notation::Flag("failover", "off"),
        ..ProductKey::same("zone_routing", "memberlist.zone_aware_routing.enabled")
    },
    name_of_pod("memberlist.node_name"),
    ProductKey::same("randomize_name", "memberlist.randomize_node_name"),
];

/// The same settings as options. Tempo lacks them.
const DSKIT_OPTIONS: &[ProductKey] = &[
    ProductKey::same("gossip_nodes", "-memberlist.gossip-nodes"),
    ProductKey::same("gossip_interval", "-memberlist.gossip-interval"),
    ProductKey::same("gossip_to_the_dead_time", "-memberlist.gossip-to-dead-nodes-time"),
    ProductKey::same("dead_node_reclaim_time", "-memberlist.dead-node-reclaim-time"),
    ProductKey::same("retransmit_mult", "-memberlist.retransmit-factor"),
    ProductKey::same("push_pull_interval", "-memberlist.pullpush-interval"),
    ProductKey::same("rejoin_interval", "-memberlist.rejoin-interval"),
    ProductKey::same("compress", "-memberlist.compression-enabled"),
    ProductKey {
        notation: Notation::Flag("failover", "off"),
        ..ProductKey::same("zone_routing", "-memberlist.zone-aware-routing.enabled")
    },
    name_of_pod("-memberlist.nodename"),
    ProductKey::same("randomize_name", "-memberlist.randomize-node-name"),
];

/// The ring of the ingesters in the files of Loki and Tempo.
const LIFECYCLER_KEYS: &[ProductKey] = &[
    ProductKey::same("ring_heartbeat_period", "ingester.lifecycler.heartbeat_period"),
    ProductKey::same("ring_tokens", "ingester.lifecycler.num_tokens"),
];

// Options come last, because they win over the file.
const LOKI_KEYS: [ProductKey; 26] = joined(&[
    DSKIT_KEYS,
    LIFECYCLER_KEYS,
    DSKIT_OPTIONS,
    &[
        ProductKey::same("ring_heartbeat_period", "-ingester.heartbeat-period"),
        ProductKey::same("ring_tokens", "-ingester.num-tokens"),
    ],
]);

const MIMIR_KEYS: [ProductKey; 26] = joined(&[
    DSKIT_KEYS,
    &[
        ProductKey::same("ring_heartbeat_period", "ingester.ring.heartbeat_period"),
        ProductKey::same("ring_tokens", "ingester.ring.num_tokens"),
    ],
    DSKIT_OPTIONS,
    &[
        ProductKey::same("ring_heartbeat_period", "-ingester.ring.heartbeat-period"),
        ProductKey::same("ring_tokens", "-ingester.ring.num-tokens"),
    ],
]);

const TEMPO_KEYS: [ProductKey; 13] = joined(&[DSKIT_KEYS, LIFECYCLER_KEYS]);

pub(super) const PRODUCTS: &[Product] = &[
    Product {
        name: "consul",
        title: "Consul",
        leaves_out: "Raft, health checks, and the removal of failed agents after 72 h",
        bytes_hold_for: "client agents of version 1.17",
        values: &[
            SERF,
            ("tags", SettingValue::Name(Tags::Consul.name())),
            seconds("dead_node_reclaim_time", 30),
        ],
        presets: &["lan", CONSUL_WAN],
        format: FileFormat::Hcl,
        keys: &[
            ProductKey::for_preset("lan", "gossip_nodes", "gossip_lan.gossip_nodes"),
            ProductKey::for_preset("lan", "gossip_interval", "gossip_lan.gossip_interval"),
            ProductKey::for_preset("lan", "probe_interval", "gossip_lan.probe_interval"),
            ProductKey::for_preset("lan", "probe_timeout", "gossip_lan.probe_timeout"),
            ProductKey::for_preset("lan", "retransmit_mult", "gossip_lan.retransmit_mult"),
            ProductKey::for_preset("lan", "suspicion_mult", "gossip_lan.suspicion_mult"),
            ProductKey::for_preset(CONSUL_WAN, "gossip_nodes", "gossip_wan.gossip_nodes"),
            ProductKey::for_preset(CONSUL_WAN, "gossip_interval", "gossip_wan.gossip_interval"),
            ProductKey::for_preset(CONSUL_WAN, "probe_interval", "gossip_wan.probe_interval"),
            ProductKey::for_preset(CONSUL_WAN, "probe_timeout", "gossip_wan.probe_timeout"),
            ProductKey::for_preset(CONSUL_WAN, "retransmit_mult", "gossip_wan.retransmit_mult"),
            ProductKey::for_preset(CONSUL_WAN, "suspicion_mult", "gossip_wan.suspicion_mult"),
            COORDINATES,
            ProductKey::secret("encrypt", "encrypt"),
            ProductKey::name("node_name"),
        ],
        ..Product::FIXED
    },
    Product {
        name: "serf",
        title: "Serf",
        leaves_out: "queries, and the removal of failed agents after 24 h",
        bytes_hold_for: "agents of versions 0.9 and 0.10 without tags",
        values: &[SERF],
        presets: &["lan", "wan", "local"],
        format: FileFormat::Json,
        keys: &[
            ProductKey::same("preset", "profile"),
            ProductKey::same("reconnect_interval", "reconnect_interval"),
            COORDINATES,
            ProductKey::secret("encrypt", "encrypt_key"),
            ProductKey::name("node_name"),
        ],
        ..Product::FIXED
    },
    Product {
        name: "nomad",
        title: "Nomad",
        leaves_out: "Raft, and the heartbeats by which servers find dead clients",
        bytes_hold_for: "servers of version 1.11",
        nearest_library: Some("serf"),
        note: "Only the servers of Nomad gossip, so set `cluster.nodes` to their number.",
        values: &[
            SERF,
            ("preset", SettingValue::Name("wan")),
            ("tags", SettingValue::Name(Tags::Nomad.name())),
            ("name", SettingValue::Name("n{}.global")),
        ],
        presets: &["wan"],
        format: FileFormat::Hcl,
        keys: &[
            ProductKey::secret("encrypt", "server.encrypt"),
            ProductKey {
                notation: Notation::Name { region: Some(("region", "global")), suffix: "" },
                ..ProductKey::same("name", "name")
            },
        ],
        ..Product::FIXED
    },
    Product {
        name: "swarm",
        title: "Docker Swarm",
        leaves_out: "Raft, heartbeats to managers, and the bytes of service tables",
        bytes_hold_for: "nodes without overlay networks, as of August 2026",
        nearest_library: Some("memberlist"),
        note: "Docker Swarm has no gossip settings.",
        values: &[
            ("member_choice", SettingValue::Name(MemberChoice::Exhaustive.name())),
            ("encrypt", SettingValue::Flag(true)),
            ("name", SettingValue::Name("????????????")),
            RANDOM_NAME,
            seconds("reconnect_interval", 1),
            ("services", SettingValue::Name(Services::Hidden.name())),
        ],
        presets: &["lan"],
        ..Product::FIXED
    },
    Product {
        name: "loki",
        title: "Loki",
        leaves_out: DSKIT_LEAVES_OUT,
        bytes_hold_for: "an ingester in each pod, as of August 2026",
        nearest_library: Some("memberlist"),
        values: &dskit("loki-{}-????????", 5),
        presets: &["lan"],
        keys: &LOKI_KEYS,
        ..Product::FIXED
    },
    Product {
        name: "mimir",
        title: "Mimir",
        leaves_out: DSKIT_LEAVES_OUT,
        bytes_hold_for: "an ingester in each pod, as of April 2026",
        nearest_library: Some("memberlist"),
        values: &dskit("mimir-{}-????????", 15),
        presets: &["lan"],
        keys: &MIMIR_KEYS,
        ..Product::FIXED
    },
    Product {
        name: "tempo",
        title: "Tempo",
        leaves_out: DSKIT_LEAVES_OUT,
        bytes_hold_for: "version 2 with an ingester in each pod",
        nearest_library: Some("memberlist"),
        values: &TEMPO,
        presets: &["lan"],
        keys: &TEMPO_KEYS,
        ..Product::FIXED
    },
    Product {
        name: "weaviate",
        title: "Weaviate",
        leaves_out: "Raft, which has its own timeouts, and the metadata of members",
        bytes_hold_for: "the memberlist of its nodes, as of August 2026",
        nearest_library: Some("memberlist"),
        values: &[
            ("name", SettingValue::Name("weaviate-{}")),
            seconds("dead_node_reclaim_time", 60),
            // Weaviate's Helm chart sets the two variables that this needs.
            seconds("rejoin_interval", 30),
            ("rejoin_when", SettingValue::Name(RejoinWhen::Missing.name())),
        ],
        presets: &["lan", "wan"],
        keys: &[
            ProductKey::selects("preset", "wan", "CLUSTER_ADVERTISE_ADDR", "ADDRESS"),
            ProductKey::selects("preset", "local", "CLUSTER_IN_LOCALHOST", "true"),
            ProductKey::selects("suspicion_mult", "1", "MEMBERLIST_FAST_FAILURE_DETECTION", "true"),
            ProductKey::selects("dead_node_reclaim_time", "1s", "MEMBERLIST_FAST_FAILURE_DETECTION", "true"),
            ProductKey::selects("suspicion_mult", "1", "FAST_FAILURE_DETECTION", "true"),
            ProductKey::selects("dead_node_reclaim_time", "1s", "FAST_FAILURE_DETECTION", "true"),
            ProductKey::selects("rejoin_interval", "30s", "CLUSTER_JOIN", "ADDRESS"),
            ProductKey::same("expected_members", "RAFT_BOOTSTRAP_EXPECT"),
            ProductKey::name("CLUSTER_HOSTNAME"),
        ],
        ..Product::FIXED
    },
    Product {
        name: "metallb",
        title: "MetalLB",
        leaves_out: "the status of nodes in Kubernetes, and the time to move an address",
        bytes_hold_for: "speakers of version 0.16",
        nearest_library: Some("memberlist"),
        note: "Only the speakers of MetalLB gossip, one on each Kubernetes node.",
        values: &[("encrypt", SettingValue::Flag(true)), seconds("reconnect_interval", 60)],
        presets: &["lan", "wan"],
        format: FileFormat::Json,
        keys: &[
            ProductKey::same("indirect_checks", "IndirectChecks"),
            ProductKey::same("retransmit_mult", "RetransmitMult"),
            ProductKey::same("suspicion_mult", "SuspicionMult"),
            ProductKey::same("suspicion_max_timeout_mult", "SuspicionMaxTimeoutMult"),
            ProductKey::same("push_pull_interval", "PushPullInterval"),
            ProductKey::same("probe_timeout", "ProbeTimeout"),
            ProductKey::same("probe_interval", "ProbeInterval"),
            ProductKey::same("awareness_max_multiplier", "AwarenessMaxMultiplier"),
            ProductKey::same("gossip_nodes", "GossipNodes"),
            ProductKey::same("gossip_interval", "GossipInterval"),
            ProductKey::same("gossip_to_the_dead_time", "GossipToTheDeadTime"),
            ProductKey::same("compress", "EnableCompression"),
            ProductKey::selects("preset", "wan", "--ml-wan-config", "true"),
        ],
        required: &[
            ("TCPTimeout", SettingValue::Name("10s")),
            ("DisableTcpPings", SettingValue::Flag(false)),
            ("GossipVerifyIncoming", SettingValue::Flag(true)),
            ("GossipVerifyOutgoing", SettingValue::Flag(true)),
            ("HandoffQueueDepth", SettingValue::Whole(1_024)),
            ("UDPBufferSize", SettingValue::Whole(1_400)),
            ("QueueCheckInterval", SettingValue::Name("30s")),
        ],
    },
    Product {
        name: "alertmanager",
        title: "Alertmanager",
        leaves_out: "alerts, and the queue in which long entries wait for slow peers",
        bytes_hold_for: "version 0.25 without TLS, with a silence as a write",
        values: &[
            // A ULID: 10 letters of the time, of which the first ones stay the same for years, and 16 random ones.
            ("name", SettingValue::Name("01K???????????????????????")),
            RANDOM_NAME,
            ("packets", SettingValue::Name(Packets::Alertmanager.name())),
            seconds("push_pull_interval", 60),
            seconds("reconnect_interval", 10),
            seconds("rejoin_interval", 15),
            ("rejoin_when", SettingValue::Name(RejoinWhen::SeedMissing.name())),
        ],
        presets: &["lan"],
        keys: &[
            ProductKey::same("gossip_interval", "--cluster.gossip-interval"),
            ProductKey::same("probe_interval", "--cluster.probe-interval"),
            ProductKey::same("probe_timeout", "--cluster.probe-timeout"),
            ProductKey::same("push_pull_interval", "--cluster.pushpull-interval"),
            ProductKey::same("reconnect_interval", "--cluster.reconnect-interval"),
            ProductKey::selects("randomize_name", "false", "--cluster.peer-name", "NAME"),
        ],
        ..Product::FIXED
    },
];
