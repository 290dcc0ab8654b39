//! Weaviate reads its settings for gossip from environment variables (`usecases/config/environment.go`).

use super::{Origin, Reader};

pub(super) const READER: Reader = Reader {
    products: &["weaviate"],
    sections: &["CLUSTER_", "MEMBERLIST_"],
    unsimulated: "ADVERTISE_PORT BASIC_AUTH_PASSWORD BASIC_AUTH_USERNAME BIND_ADDR DATA_BIND_PORT GOSSIP_BIND_PORT \
                  IGNORE_SCHEMA_SYNC JOIN SKIP_SCHEMA_REPAIR",
    unsimulated_elsewhere: "RAFT_TIMEOUTS_MULTIPLIER",
    switch,
    ..Reader::PLAIN
};

/// Weaviate's function `Enabled` knows four words. All others mean "off".
fn switch(word: &str, _: Origin) -> Option<bool> {
    Some(matches!(word.to_ascii_lowercase().as_str(), "on" | "enabled" | "1" | "true"))
}
