/// The scenario files of published results, with their names.
pub const PAPERS: [(&str, &str); 18] = [
    ("corrosion-plumtree", include_str!("../../../../scenarios/papers/corrosion-plumtree.toml")),
    ("demers-blind", include_str!("../../../../scenarios/papers/demers-blind.toml")),
    ("demers-pull", include_str!("../../../../scenarios/papers/demers-pull.toml")),
    ("demers-push", include_str!("../../../../scenarios/papers/demers-push.toml")),
    ("glomers-3d", include_str!("../../../../scenarios/papers/glomers-3d.toml")),
    ("glomers-3e", include_str!("../../../../scenarios/papers/glomers-3e.toml")),
    ("gossipsub-simulator", include_str!("../../../../scenarios/papers/gossipsub-simulator.toml")),
    ("hyparview-crash", include_str!("../../../../scenarios/papers/hyparview-crash.toml")),
    ("kermarrec-fanout", include_str!("../../../../scenarios/papers/kermarrec-fanout.toml")),
    ("lifeguard-table", include_str!("../../../../scenarios/papers/lifeguard-table.toml")),
    ("pittel-rounds", include_str!("../../../../scenarios/papers/pittel-rounds.toml")),
    ("plumtree-messages", include_str!("../../../../scenarios/papers/plumtree-messages.toml")),
    ("rapid-crash", include_str!("../../../../scenarios/papers/rapid-crash.toml")),
    ("scuttlebutt-rounds", include_str!("../../../../scenarios/papers/scuttlebutt-rounds.toml")),
    ("swim-load", include_str!("../../../../scenarios/papers/swim-load.toml")),
    ("valkey-failover", include_str!("../../../../scenarios/papers/valkey-failover.toml")),
    ("waku-degree", include_str!("../../../../scenarios/papers/waku-degree.toml")),
    ("waku-latency", include_str!("../../../../scenarios/papers/waku-latency.toml")),
];

/// The scenario files of the league table, with their names.
pub const LEAGUE: [(&str, &str); 5] = [
    ("quiet", include_str!("../../../../scenarios/league/quiet.toml")),
    ("crash", include_str!("../../../../scenarios/league/crash.toml")),
    ("loss", include_str!("../../../../scenarios/league/loss.toml")),
    ("zones", include_str!("../../../../scenarios/league/zones.toml")),
    ("large", include_str!("../../../../scenarios/league/large.toml")),
];

/// The scenario of the load test in the league table.
pub const THROUGHPUT: &str = include_str!("../../../../scenarios/league/throughput.toml");

/// The end of the page with the league table. It compares simulated nodes with real ones.
pub const REAL_NODES: &str = include_str!("../../../../scenarios/league/real-nodes.md");

/// The libraries whose own code `rumormill reproduce found` tests.
pub const FOUND: &str = include_str!("../../../../scenarios/league/found.toml");

/// The libraries of the league table, with their settings.
pub const LIBRARIES: &str = include_str!("../../../../scenarios/league/libraries.toml");
