//! Cassandra reads cassandra.yaml (`config/Config.java`) and Java properties (`config/CassandraRelevantProperties.java`). The properties
//! are in jvm-server.options, in cassandra-env.sh or in a variable such as `JVM_OPTS`.

use super::{Alias, Reader};

pub(super) const READER: Reader = Reader {
    products: &["cassandra"],
    extensions: &["yaml", "yml", "options", "sh", "env"],
    aliases: &[
        // The custom resources of K8ssandra and of cass-operator.
        Alias::in_values("cassandraYaml.num_tokens", "num_tokens"),
        Alias::in_values("cassandraYaml.phi_convict_threshold", "phi_convict_threshold"),
        Alias::in_values("cassandra-yaml.num_tokens", "num_tokens"),
        Alias::in_values("cassandra-yaml.phi_convict_threshold", "phi_convict_threshold"),
    ],
    sections: &["phi_", "-Dcassandra.fd_"],
    unsimulated_elsewhere: "internode_compression internode_tcp_connect_timeout internode_tcp_connect_timeout_in_ms \
                            internode_tcp_user_timeout internode_tcp_user_timeout_in_ms seed_provider.parameters.seeds \
                            server_encryption_options.internode_encryption -Dcassandra.ring_delay_ms",
    ..Reader::PLAIN
};
