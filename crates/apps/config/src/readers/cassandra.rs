//! Cassandra reads cassandra.yaml (`config/Config.java`) and Java properties
//! (`config/CassandraRelevantProperties.java`). The properties are in jvm-server.options, or in a variable such as
//! `JVM_OPTS`.

use rumormill_protocol::Product;

use super::{Alias, Candidate, Reader, Warning};

const TOKENS: &str = "num_tokens";

/// Each whole cassandra.yaml has this key, and an excerpt usually lacks it.
const SEEDS: &str = "seed_provider.parameters.seeds";

pub(super) const READER: Reader = Reader {
    products: &["cassandra"],
    extensions: &["yaml", "yml", "options", "env"],
    // Cassandra 5 ships the first file as an example. The others are for tools such as nodetool.
    skipped_files: &["cassandra_latest.yaml", "-clients.options"],
    components: "jvm",
    flag_holders: &["JVM_", "JAVA_"],
    // The container images of Docker and Bitnami read this variable.
    aliases: &[Alias::new("CASSANDRA_NUM_TOKENS", TOKENS)],
    sections: &["phi_", "fd_", "ring_delay", "shadow_round", "-Dcassandra.fd_"],
    unsimulated_elsewhere: "internode_compression internode_tcp_connect_timeout internode_tcp_connect_timeout_in_ms \
                            internode_tcp_user_timeout internode_tcp_user_timeout_in_ms seed_provider.parameters.seeds \
                            server_encryption_options.internode_encryption -Dcassandra.ring_delay_ms",
    combine,
    ..Reader::PLAIN
};

/// A file without `num_tokens` means one token (`DatabaseDescriptor.java`).
fn combine(_: &Product, candidates: &mut Vec<Candidate>) -> Option<Warning> {
    if candidates.iter().all(|candidate| candidate.path != TOKENS) {
        let seeds = candidates.iter().find(|candidate| candidate.path == SEEDS);
        candidates.extend(seeds.map(|seeds| seeds.implies(TOKENS, TOKENS, "1")));
    }
    None
}
