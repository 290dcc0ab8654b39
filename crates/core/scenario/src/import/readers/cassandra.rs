//! Cassandra reads cassandra.yaml (`config/Config.java`) and Java properties (`config/CassandraRelevantProperties.java`). The properties
//! are in jvm-server.options, in cassandra-env.sh or in a variable such as `JVM_OPTS`.

use rumormill_protocol::Product;

use super::{Alias, Candidate, Reader};

const TOKENS: &str = "num_tokens";

/// Each whole cassandra.yaml has this key, and an excerpt usually lacks it.
const SEEDS: &str = "seed_provider.parameters.seeds";

pub(super) const READER: Reader = Reader {
    products: &["cassandra"],
    extensions: &["yaml", "yml", "options", "sh", "env"],
    // Cassandra 5 ships this file as an example.
    skipped_files: &["cassandra_latest.yaml"],
    aliases: &[
        // The container images of Docker and Bitnami.
        Alias::new("CASSANDRA_NUM_TOKENS", TOKENS),
        // The custom resources of K8ssandra and of cass-operator.
        Alias::in_values("cassandraYaml.num_tokens", TOKENS),
        Alias::in_values("cassandraYaml.phi_convict_threshold", "phi_convict_threshold"),
        Alias::in_values("cassandra-yaml.num_tokens", TOKENS),
        Alias::in_values("cassandra-yaml.phi_convict_threshold", "phi_convict_threshold"),
    ],
    sections: &["phi_", "-Dcassandra.fd_"],
    unsimulated_elsewhere: "internode_compression internode_tcp_connect_timeout internode_tcp_connect_timeout_in_ms \
                            internode_tcp_user_timeout internode_tcp_user_timeout_in_ms seed_provider.parameters.seeds \
                            server_encryption_options.internode_encryption -Dcassandra.ring_delay_ms",
    combine,
    ..Reader::PLAIN
};

/// In K8ssandra, a data centre wins over its cluster. A file without `num_tokens` means one token (`DatabaseDescriptor.java`).
fn combine(_: &Product, candidates: &mut Vec<Candidate>) -> Vec<String> {
    candidates.sort_by_key(|candidate| candidate.is_under("datacenters"));
    if candidates.iter().all(|candidate| candidate.path != TOKENS) {
        let seeds = candidates.iter().find(|candidate| candidate.path == SEEDS);
        candidates.extend(seeds.map(|seeds| seeds.implies(TOKENS, TOKENS, "1")));
    }
    Vec::new()
}
