//! The files of the comparison, which are a part of the program.

/// The scenario files of the questions, with their names.
pub(crate) const QUESTIONS: [(&str, &str); 7] = [
    ("quiet", include_str!("../../../../scenarios/league/quiet.toml")),
    ("crash", include_str!("../../../../scenarios/league/crash.toml")),
    ("pause", include_str!("../../../../scenarios/league/pause.toml")),
    ("mass-crash", include_str!("../../../../scenarios/league/mass-crash.toml")),
    ("loss", include_str!("../../../../scenarios/league/loss.toml")),
    ("zones", include_str!("../../../../scenarios/league/zones.toml")),
    ("large", include_str!("../../../../scenarios/league/large.toml")),
];

/// The scenario of the load test.
pub(crate) const THROUGHPUT: &str = include_str!("../../../../scenarios/league/throughput.toml");

/// The libraries, with their settings and limits.
pub(crate) const LIBRARIES: &str = include_str!("../../../../scenarios/league/libraries.toml");

/// The libraries whose own code `rumormill reproduce found` tests.
pub(crate) const FOUND: &str = include_str!("../../../../scenarios/league/found.toml");

/// The end of the page. It compares simulated nodes with real ones.
pub(crate) const REAL_NODES: &str = include_str!("../../../../scenarios/league/real-nodes.md");
