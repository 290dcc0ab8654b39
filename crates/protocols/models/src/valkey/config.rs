use std::{sync::Arc, time::Duration};

use rumormill_protocol::{
    FileFormat, Notation, Product, ProductKey, ProtocolTraits, Range, SettingValue, Settings, settings,
};

use super::shards::ShardLayout;

/// Interval between two pings of a node to a random member.
const PING_INTERVAL: Duration = Duration::from_secs(1);

settings! {
    /// The settings of Valkey and Redis Cluster. The defaults are those of valkey.conf.
    pub struct ValkeySettings {
        /// How long a node must not answer until others think that it fails. It is failing as soon as
        /// most primaries think so. This is `cluster-node-timeout`.
        node_timeout: Duration = Duration::from_secs(15),
            Range::Duration { least: Duration::from_millis(100), most: Duration::from_secs(600) };
        /// Number of replicas of each primary. The nodes with the lowest numbers are the primaries:
        /// 0 to 49 of 100 nodes with one replica each. A replica is in another zone than its primary.
        replicas: usize = 1, Range::whole(0, 8), Cluster;
        /// A replica does not become the primary if it has lost its own one for longer than this many times
        /// `node_timeout`. With 0, it always does. This is `cluster-replica-validity-factor`.
        replica_validity_factor: usize = 10, Range::whole(0, 1_000_000);
        /// Whether replicas never become the primary by themselves. This is `cluster-replica-no-failover`.
        replica_no_failover: bool = false, Range::Flag;
        /// Whether all queries are refused while the slots of one primary have no successor.
        /// This is `cluster-require-full-coverage`.
        require_full_coverage: bool = true, Range::Flag;
        /// Whether replicas are ranked, as in Valkey 9.1. The best one asks for votes immediately, and those
        /// of several failed primaries ask one after the other. Otherwise they wait for 0.5 to 1 s and compete
        /// for the same votes, as in Redis 7.2. A loser waits for four times `node_timeout`.
        ranks_failovers: bool = true, Range::Flag;
        /// Whether a `PUBLISH` has a header of 16 bytes, as in Valkey 8 and later.
        /// Otherwise it has the 2,256 bytes of all other messages, as in Redis 7.2.
        light_header: bool = true, Range::Flag, Cluster;
    }
}

const LEAVES_OUT: &str = "replication, clients, and the migration of slots and replicas";

/// The keys of redis.conf and valkey.conf.
const KEYS: &[ProductKey] = &[
    ProductKey {
        notation: Notation::Milliseconds,
        ..ProductKey::same("node_timeout", "cluster-node-timeout")
    },
    ProductKey::same("replica_validity_factor", "cluster-replica-validity-factor"),
    ProductKey {
        notation: Notation::YesNo,
        ..ProductKey::same("replica_no_failover", "cluster-replica-no-failover")
    },
    ProductKey {
        notation: Notation::YesNo,
        ..ProductKey::same("require_full_coverage", "cluster-require-full-coverage")
    },
];

impl Settings for ValkeySettings {
    const PRODUCTS: &'static [Product] = &[
        Product {
            name: "valkey",
            title: "Valkey",
            leaves_out: LEAVES_OUT,
            bytes_hold_for: "the cluster bus of versions 9.0 and 9.1",
            format: FileFormat::Lines,
            keys: KEYS,
            ..Product::FIXED
        },
        Product {
            name: "redis",
            title: "Redis Cluster",
            leaves_out: LEAVES_OUT,
            bytes_hold_for: "the cluster bus of version 7.2",
            values: &[
                ("ranks_failovers", SettingValue::Flag(false)),
                ("light_header", SettingValue::Flag(false)),
            ],
            format: FileFormat::Lines,
            keys: KEYS,
            ..Product::FIXED
        },
    ];

    fn traits(&self) -> ProtocolTraits {
        ProtocolTraits {
            period: PING_INTERVAL,
            probe_timeout: Some(self.node_timeout),
            gossip_interval: PING_INTERVAL,
            replicas: Some(self.replicas),
            writes_are_events: true,
            may_lose_writes: true,
            follows: Some(if self.ranks_failovers { "Valkey 9.1.0" } else { "Redis 7.2.11" }),
            ..ProtocolTraits::default()
        }
    }
}

/// The settings of a node, and the shards of the cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct ValkeyConfig {
    /// The settings of the scenario.
    pub settings: ValkeySettings,
    /// The shards of the nodes that are there from the start.
    pub shards: Arc<ShardLayout>,
    /// The number of nodes, with those that join later.
    pub nodes: usize,
    /// The seed of the run.
    pub seed: u64,
}
