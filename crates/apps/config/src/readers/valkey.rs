//! Valkey and Redis read keys and words in any case. Each key is also an option, which wins over the file (`src/config.c`).

use rumormill_protocol::Product;

use super::{Alias, Candidate, Origin, Reader, Warning};

pub(super) const READER: Reader = Reader {
    products: &["valkey", "redis"],
    extensions: &["conf", "yaml", "yml", "env"],
    components: "master primary replica",
    file_holders: &[
        "commonConfiguration",
        "configuration",
        "configmap",
        "config",
        "extraConfig",
        "valkeyConfig",
    ],
    aliases: &[
        Alias::new("--cluster-node-timeout", "cluster-node-timeout"),
        Alias::new("--cluster-replica-no-failover", "cluster-replica-no-failover"),
        Alias::new("--cluster-replica-validity-factor", "cluster-replica-validity-factor"),
        Alias::new("--cluster-require-full-coverage", "cluster-require-full-coverage"),
        Alias::new("--cluster-slave-no-failover", "cluster-replica-no-failover"),
        Alias::new("--cluster-slave-validity-factor", "cluster-replica-validity-factor"),
        Alias::new("cluster-slave-no-failover", "cluster-replica-no-failover"),
        Alias::new("cluster-slave-validity-factor", "cluster-replica-validity-factor"),
    ],
    sections: &["cluster-", "--cluster-"],
    unsimulated: "allow-pubsubshard-when-down allow-reads-when-down allow-replica-migration announce-bus-port \
                  announce-client-ipv4 announce-client-ipv6 announce-hostname announce-human-nodename announce-ip announce-port \
                  announce-tls-port blacklist-ttl config-file enabled link-sendbuf-limit migration-barrier ping-interval port \
                  preferred-endpoint-type slot-stats-enabled",
    unsimulated_elsewhere: "include",
    ignores_case: true,
    switch,
    combine: |product, candidates| combine(product, candidates),
    ..Reader::PLAIN
};

fn switch(word: &str, _: Origin) -> Option<bool> {
    match word.to_ascii_lowercase().as_str() {
        "yes" => Some(true),
        "no" => Some(false),
        _ => None,
    }
}

fn combine(_: &Product, candidates: &mut [Candidate]) -> Option<Warning> {
    for candidate in candidates {
        match candidate.path.to_ascii_lowercase().trim_start_matches('-') {
            "include" => candidate.reject("names another file: give it with a further --config"),
            "cluster-replicas" => candidate.reject("is an option of the client: use --set node.replicas"),
            _ => {}
        }
    }
    None
}
