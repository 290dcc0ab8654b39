//! Nomad has no settings for the timing of gossip. Its files and options only set the key and the name.

use super::{Alias, Reader};

pub(super) const READER: Reader = Reader {
    products: &["nomad"],
    extensions: &["hcl", "json"],
    aliases: &[
        Alias::new("-encrypt", "server.encrypt"),
        Alias::new("-node", "name"),
        Alias::new("-region", "region"),
    ],
    unsimulated_elsewhere: "region",
    ignores_case: true,
    ..Reader::PLAIN
};
