//! Consul merges its files in the order of their names, and options win (`agent/config/builder.go`). Its Helm chart
//! has JSON in `extraConfig`.

use rumormill_protocol::Product;

use super::{Alias, Candidate, Caveat, Reader, Warning};
use crate::candidate::Status;

pub(super) const READER: Reader = Reader {
    products: &["consul"],
    extensions: &["hcl", "json"],
    components: "server client",
    file_holders: &["extraConfig", "configuration", "localConfig", "CONSUL_LOCAL_CONFIG", "-hcl"],
    aliases: &[
        Alias::new("-encrypt", "encrypt"),
        Alias::new("-node", "node_name"),
        Alias::in_values("gossipEncryption.autoGenerate", "encrypt"),
        Alias::in_values("gossipEncryption.secretName", "encrypt"),
        Alias::in_values("gossipEncryption.secretKey", "secretKey"),
    ],
    sections: &["gossip_lan.", "gossip_wan."],
    unsimulated_elsewhere: "-dev advertise_reconnect_timeout encrypt_verify_incoming encrypt_verify_outgoing reconnect_timeout \
                  reconnect_timeout_wan secretKey segment",
    caveats: &[Caveat {
        ending: "CONSUL_GOSSIP_ENCRYPTION",
        values: &["yes", "true"],
        warning: "is a variable of a container image: add --set node.encrypt=true if it applies",
    }],
    ignores_case: true,
    refuses_unknown: true,
    combine: |product, candidates| combine(product, candidates),
    ..Reader::PLAIN
};

fn combine(_: &Product, candidates: &mut [Candidate]) -> Option<Warning> {
    // The chart passes a key if one of its two ways is on. The other one does not switch encryption off.
    for candidate in candidates.iter_mut().filter(|candidate| candidate.name.contains("gossipEncryption.")) {
        if matches!(candidate.text(), Some("" | "false")) {
            candidate.status = Status::Inactive;
        }
    }
    None
}
