//! Rejects a sweep over a key that no case reads, because its rows would be identical.

use std::collections::BTreeSet;

use rumormill_coordinator::{Registry, Variant};
use rumormill_node::SyncStrategy;
use rumormill_protocol::Error;
use rumormill_results::{format::distinct, text::list};
use rumormill_scenario::{is_used, key};

/// `unused` has the unused settings of each variant.
pub(super) fn reject(variants: &[Variant], unused: &[Vec<String>], registry: &Registry) -> Result<(), Error> {
    for key in distinct(variants.iter().flat_map(|variant| variant.point.pairs().map(|(key, _)| key))) {
        let cases = variants.iter().zip(unused).filter(|(variant, _)| !variant.point.value(key).is_empty());
        let (ignoring, others): (Vec<_>, Vec<_>) = cases.partition(|(variant, unused)| {
            unused.iter().any(|other| other == key) || !is_used(&variant.case, key)
        });

        // A default is never listed as unused, so one value proves nothing.
        let values: BTreeSet<_> = others.iter().map(|(variant, _)| variant.point.value(key)).collect();
        if let Some((example, _)) = ignoring.first()
            && values.len() <= 1
        {
            let names = list(&distinct(ignoring.iter().map(|(variant, _)| variant.name.clone())));
            let problem =
                format!("cannot sweep `{key}`, because it has no effect on {names} in this scenario");
            return Err(Error::input(problem).hint(hint(key, example, registry)));
        }
    }
    Ok(())
}

fn hint(key: &str, variant: &Variant, registry: &Registry) -> String {
    let reads_key = |strategy: &SyncStrategy| {
        let mut builder = registry.builder();
        builder.overlay(&variant.case.to_toml()).ok()?;
        builder.assign(key::SYNC, strategy.name()).ok()?;
        let changed = Variant { case: builder.finish().ok()?, ..variant.clone() };
        Some(!changed.unused_settings(registry).iter().any(|unused| unused == key))
    };

    let has_strategy = key.starts_with("node.") && variant.case.subject().sync.is_some();
    let readers = SyncStrategy::all().filter(|strategy| has_strategy && reads_key(strategy) == Some(true));
    match &Vec::from_iter(readers.map(|strategy| strategy.to_string()))[..] {
        [] => format!("pass a single value, or see `rumormill keys {key}` for when it applies"),
        readers => format!("it is read by {}, so try `--sync {}`", list(readers), readers.join(",")),
    }
}
