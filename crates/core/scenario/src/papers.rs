//! Embedded scenarios that reproduce published results.

/// The `(name, TOML)` pairs for `rumormill reproduce`.
pub const PAPERS: [(&str, &str); 13] = [
    ("demers-blind", include_str!("../scenarios/papers/demers-blind.toml")),
    ("demers-pull", include_str!("../scenarios/papers/demers-pull.toml")),
    ("demers-push", include_str!("../scenarios/papers/demers-push.toml")),
    ("glomers-3d", include_str!("../scenarios/papers/glomers-3d.toml")),
    ("glomers-3e", include_str!("../scenarios/papers/glomers-3e.toml")),
    ("hyparview-crash", include_str!("../scenarios/papers/hyparview-crash.toml")),
    ("kermarrec-fanout", include_str!("../scenarios/papers/kermarrec-fanout.toml")),
    ("lifeguard-table", include_str!("../scenarios/papers/lifeguard-table.toml")),
    ("pittel-rounds", include_str!("../scenarios/papers/pittel-rounds.toml")),
    ("plumtree-messages", include_str!("../scenarios/papers/plumtree-messages.toml")),
    ("rapid-crash", include_str!("../scenarios/papers/rapid-crash.toml")),
    ("scuttlebutt-rounds", include_str!("../scenarios/papers/scuttlebutt-rounds.toml")),
    ("swim-load", include_str!("../scenarios/papers/swim-load.toml")),
];
