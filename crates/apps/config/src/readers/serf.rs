//! Serf merges its JSON files in the order of their names, and options win (`cmd/serf/command/agent/config.go`).

use rumormill_protocol::Product;

use super::{Alias, Candidate, Reader, Warning, value};

pub(super) const READER: Reader = Reader {
    products: &["serf"],
    extensions: &["json"],
    aliases: &[
        Alias::new("-disable-coordinates", "disable_coordinates"),
        Alias::new("-encrypt", "encrypt_key"),
        Alias::new("-node", "node_name"),
        Alias::new("-profile", "profile"),
    ],
    unsimulated_elsewhere: "-disable-compression -keyring-file broadcast_timeout enable_compression keyring_file \
                  reconnect_timeout tombstone_timeout",
    ignores_case: true,
    combine: |product, candidates| combine(product, candidates),
    ..Reader::PLAIN
};

/// Serf takes a duration of 0 as a missing key.
fn combine(_: &Product, candidates: &mut [Candidate]) -> Option<Warning> {
    let is_zero = |text: &str| value::go_duration(text).is_some_and(|duration| duration.is_zero());
    for candidate in candidates.iter_mut().filter(|candidate| candidate.path == "reconnect_interval") {
        if candidate.text().is_some_and(is_zero) {
            candidate.reject("is 0, which Serf ignores");
        }
    }
    None
}
