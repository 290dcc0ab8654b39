//! Loki, Mimir and Tempo have the keys and options of dskit (`kv/memberlist`). Options win over the file.

use rumormill_protocol::Product;

use super::{Alias, Candidate, Caveat, Reader, Warning};
use crate::candidate::Status;

/// The table with the defaults of all rings of Loki.
const COMMON_RING: &str = "common.ring.";
const COMMON_HEARTBEAT: &str = "common.ring.heartbeat_period";

pub(super) const READER: Reader = Reader {
    products: &["loki", "mimir", "tempo"],
    components: "admin_api adminApi alertmanager backend bloomBuilder bloomGateway bloomPlanner compactor \
                 distributor index_gateway indexGateway ingester metricsGenerator overrides_exporter \
                 overridesExporter patternIngester querier query_frontend query_scheduler queryFrontend \
                 queryScheduler read ruler singleBinary store_gateway storeGateway tableManager write",
    file_holders: &["config", "configuration"],
    aliases: &[
        Alias::in_values("config.memberlist.", "memberlist."),
        Alias::in_values("extraMemberlistConfig.", "memberlist."),
        Alias::in_values("memberlistConfig.", "memberlist."),
        Alias::in_values("structuredConfig.memberlist.", "memberlist."),
        Alias::in_values("commonConfig.ring.", COMMON_RING),
        Alias::in_values("config.common.ring.", COMMON_RING),
        Alias::in_values("structuredConfig.common.ring.", COMMON_RING),
        Alias::in_values("config.ingester.", "ingester."),
        Alias::in_values("loki.ingester.", "ingester."),
        Alias::in_values("structuredConfig.ingester.", "ingester."),
    ],
    sections: &["memberlist.", "-memberlist."],
    unsimulated: "abort_if_cluster_fast_join_fails abort_if_cluster_fast_join_fails_min_nodes abort_if_cluster_join_fails \
                  abort-if-fast-join-fails abort-if-fast-join-fails-min-nodes abort-if-join-fails acquire_writer_timeout \
                  advertise_addr advertise_port bind_addr bind_port broadcast_timeout_for_local_updates_on_shutdown \
                  cluster_label cluster_label_verification_disabled compression_algorithm join join_members leave_timeout \
                  left_ingesters_timeout max_concurrent_writes max_join_backoff max_join_retries message_history_buffer_bytes \
                  min_join_backoff notify_interval obsolete_entries_timeout packet_dial_timeout packet_write_timeout \
                  processed_messages_queue_size propagation_delay_tracker.beacon_interval \
                  propagation_delay_tracker.beacon_lifetime propagation_delay_tracker.enabled \
                  propagation_delay_tracker.log_beacons_latency_longer_than \
                  received_messages_queue_size rejoin_seed_nodes stream_timeout tls_ca_path tls_cert_path tls_cipher_suites \
                  tls_enabled tls_insecure_skip_verify tls_key_path tls_min_version tls_server_name transport-debug \
                  watch_prefix_buffer_size zone_aware_routing.instance_availability_zone zone_aware_routing.role",
    unsimulated_elsewhere: "common.ring.heartbeat_period common.ring.heartbeat_timeout common.ring.instance_addr \
                            common.ring.instance_availability_zone common.ring.instance_enable_ipv6 common.ring.instance_id \
                            common.ring.instance_interface_names common.ring.instance_port common.ring.kvstore.prefix \
                            common.ring.kvstore.store common.ring.num_tokens common.ring.replication_factor \
                            common.ring.tokens_file_path common.ring.zone_awareness_enabled",
    caveats: &[Caveat {
        ending: "ring.kvstore.store",
        values: &["consul", "etcd", "inmemory"],
        warning: "keeps a ring without gossip: if it is the ring of the ingesters, add --set node.ring_heartbeat_period=0s",
    }],
    combine,
    ..Reader::PLAIN
};

fn combine(product: &Product, candidates: &mut Vec<Candidate>) -> Option<Warning> {
    reject_extra_config(candidates);
    if product.name == "loki" {
        apply_common_ring(product, candidates);
    }
    None
}

/// Loki's chart reads `extraMemberlistConfig` only if `memberlistConfig` is empty.
fn reject_extra_config(candidates: &mut [Candidate]) {
    if candidates.iter().any(|candidate| candidate.name.contains("memberlistConfig.")) {
        for candidate in
            candidates.iter_mut().filter(|candidate| candidate.name.contains("extraMemberlistConfig."))
        {
            candidate.reject("has no effect, because the values also have memberlistConfig");
        }
    }
}

/// With a table `common.ring`, ingesters take its heartbeat of 15 s, unless they have their own
/// (`applyDynamicRingConfigs` in Loki).
fn apply_common_ring(product: &Product, candidates: &mut Vec<Candidate>) {
    let Some(own_key) = product.key("ring_heartbeat_period", None) else { return };
    let is_common = |candidate: &Candidate| {
        candidate.status == Status::Unsimulated && candidate.path.starts_with(COMMON_RING)
    };
    // A later candidate wins.
    candidates.sort_by_key(|candidate| !is_common(candidate));
    for candidate in candidates.iter_mut() {
        if is_common(candidate) && candidate.path == COMMON_HEARTBEAT {
            own_key.path.clone_into(&mut candidate.path);
            candidate.status = Status::Simulated;
        }
    }
    let is_heartbeat = |candidate: &Candidate| {
        let mut keys = product.keys.iter().filter(|key| key.setting == own_key.setting);
        candidate.is_simulated() && keys.any(|key| key.path == candidate.path)
    };
    if !candidates.iter().any(is_heartbeat) {
        let common = candidates.iter().find(|candidate| is_common(candidate));
        candidates.extend(common.map(|common| common.implies(COMMON_HEARTBEAT, own_key.path, "15s")));
    }
}
