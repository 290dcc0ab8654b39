//! Alertmanager has only options for gossip (`cmd/alertmanager/main.go`). The chart kube-prometheus-stack has keys
//! for two of them.

use super::{Alias, Reader};

pub(super) const READER: Reader = Reader {
    products: &["alertmanager"],
    components: "alertmanagerSpec additionalConfig",
    aliases: &[
        Alias::in_values("clusterGossipInterval", "--cluster.gossip-interval"),
        Alias::in_values("clusterPushpullInterval", "--cluster.pushpull-interval"),
    ],
    sections: &["--cluster."],
    unsimulated: "advertise-address allow-insecure-public-advertise-address-discovery label listen-address peer \
                  peer-timeout peers-resolve-timeout reconnect-timeout settle-timeout tcp-timeout tls-config",
    ..Reader::PLAIN
};
