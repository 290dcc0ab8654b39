//! MetalLB reads one JSON file with all keys. This file replaces the settings of `--ml-wan-config`
//! (`internal/speakerlist/speakerlist.go`).

use rumormill_protocol::Product;

use super::{Candidate, Caveat, Origin, Reader, Warning};

pub(super) const READER: Reader = Reader {
    products: &["metallb"],
    components: "speaker",
    is_all_gossip: true,
    caveats: &[Caveat {
        ending: "memberlist.enabled",
        values: &["false"],
        warning: "switches gossip off, so the simulation does not describe this cluster",
    }],
    ignores_case: true,
    combine: |product, candidates| combine(product, candidates),
    ..Reader::PLAIN
};

fn combine(product: &Product, candidates: &mut [Candidate]) -> Option<Warning> {
    if candidates.iter().all(|candidate| candidate.origin == Origin::Option) {
        return None;
    }
    for candidate in candidates.iter_mut().filter(|candidate| candidate.origin == Origin::Option) {
        candidate.reject("has no effect, because MetalLB's file replaces all settings");
    }
    let simulated = product.keys.iter().filter(|key| !key.is_option()).map(|key| key.path);
    let missing: Vec<_> = simulated
        .chain(product.required.iter().map(|(path, _)| *path))
        .filter(|path| candidates.iter().all(|candidate| candidate.path != *path))
        .collect();
    if missing.is_empty() {
        return None;
    }
    Some(Warning::MetallbLacksKeys(missing))
}
