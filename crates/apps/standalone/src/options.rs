//! A node's configuration.

use std::{net::SocketAddr, path::PathBuf};

use rumormill_node::{CompressionMode, NodeSettings};
use rumormill_protocol::Settings;

use crate::Error;

/// Everything needed to [start](crate::Node::start) a node.
#[derive(Clone, Debug)]
pub struct Options {
    /// The node's ID, which must be unique in the cluster. Blocks of consecutive IDs keep digests small.
    pub id: u16,
    /// The UDP address to bind. Port 0 selects a free port.
    pub listen: SocketAddr,
    /// The address that peers should dial. Defaults to the bound address, unless that is a wildcard.
    pub advertise: Option<SocketAddr>,
    /// Where the node stores its generation and its own keys. The directory is created if necessary, and locked.
    pub data_dir: PathBuf,
    /// The file with the cluster's secret key.
    pub key_file: PathBuf,
    /// Whether this node may found a cluster, which creates `key_file` if it is missing.
    pub new_cluster: bool,
    /// Seed nodes as `host:port`. A DNS name may resolve to several.
    pub join: Vec<String>,
    /// The protocol's settings. All nodes should use the same sync strategy.
    pub settings: NodeSettings,
    /// A file made by `zstd --train`, with which to compress values. All nodes must have the same one, or none.
    pub dictionary: Option<PathBuf>,
}

impl Options {
    pub(crate) fn check(&self) -> Result<(), Error> {
        let listen = self.listen;
        match self.advertise {
            None if listen.ip().is_unspecified() => return Err(Error::Wildcard(listen)),
            Some(advertise)
                if advertise.ip().is_unspecified()
                    || advertise.ip().is_multicast()
                    || advertise.port() == 0
                    || advertise.is_ipv4() != listen.is_ipv4() =>
            {
                return Err(Error::Advertise { advertise, listen });
            }
            _ => {}
        }

        if let Some(seed) = self.join.iter().find(|seed| !is_host_and_port(seed)) {
            return Err(Error::SeedAddress(seed.clone()));
        }
        if let (CompressionMode::Dictionary, None) | (CompressionMode::None, Some(_)) =
            (self.settings.compression, &self.dictionary)
        {
            return Err(Error::Compression(self.settings.compression));
        }
        self.settings.check().map_err(Error::Settings)
    }
}

fn is_host_and_port(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    let is_name = !host.is_empty() && !host.contains([':', '/', ' ']);
    port.parse().is_ok_and(|port: u16| port != 0) && (is_name || text.parse::<SocketAddr>().is_ok())
}
