//! Loki, Mimir and Tempo have the keys and options of dskit (`kv/memberlist`). Options win over the file.

use rumormill_protocol::Product;

use super::{Alias, Candidate, Reader};

pub(super) const READER: Reader = Reader {
    products: &["loki", "mimir", "tempo"],
    aliases: &[
        Alias::in_values("config.memberlist.", "memberlist."),
        Alias::in_values("extraMemberlistConfig.", "memberlist."),
        Alias::in_values("memberlistConfig.", "memberlist."),
        Alias::in_values("structuredConfig.memberlist.", "memberlist."),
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
    combine,
    ..Reader::PLAIN
};

/// Loki's chart reads `extraMemberlistConfig` only if `memberlistConfig` is empty.
fn combine(_: &Product, candidates: &mut [Candidate]) -> Vec<String> {
    if candidates.iter().any(|candidate| candidate.name.contains("memberlistConfig.")) {
        for candidate in
            candidates.iter_mut().filter(|candidate| candidate.name.contains("extraMemberlistConfig."))
        {
            candidate.reject("has no effect, because the values also have memberlistConfig");
        }
    }
    Vec::new()
}
