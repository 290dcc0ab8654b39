//! Weaviate reads its settings for gossip from environment variables (`usecases/config/environment.go`).

use rumormill_protocol::Product;

use super::{Candidate, Origin, Reader, Warning};

pub(super) const READER: Reader = Reader {
    products: &["weaviate"],
    sections: &["CLUSTER_", "MEMBERLIST_"],
    unsimulated: "ADVERTISE_PORT BASIC_AUTH_PASSWORD BASIC_AUTH_USERNAME BIND_ADDR DATA_BIND_PORT GOSSIP_BIND_PORT \
                  IGNORE_SCHEMA_SYNC SKIP_SCHEMA_REPAIR",
    unsimulated_elsewhere: "RAFT_TIMEOUTS_MULTIPLIER",
    switch,
    combine: |product, candidates| combine(product, candidates),
    ..Reader::PLAIN
};

/// Weaviate's function `Enabled` knows four words. All others mean "off".
fn switch(word: &str, _: Origin) -> Option<bool> {
    Some(matches!(word.to_ascii_lowercase().as_str(), "on" | "enabled" | "1" | "true"))
}

/// Weaviate joins again only with both variables. Its Helm chart sets them, so Helm values lack them.
fn combine(_: &Product, candidates: &mut [Candidate]) -> Option<Warning> {
    let is_set = |name: &&str| {
        candidates.iter().any(|candidate| candidate.path == *name && candidate.text() != Some(""))
    };
    let missing: Vec<_> =
        ["CLUSTER_JOIN", "RAFT_BOOTSTRAP_EXPECT"].into_iter().filter(|name| !is_set(name)).collect();
    if missing.is_empty() || candidates.is_empty() {
        return None;
    }
    Some(Warning::WeaviateLacksVariables(missing))
}
