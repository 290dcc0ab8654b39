//! Finds the product to which files belong.

use std::cmp::Reverse;

use rumormill_protocol::Product;

use super::{
    ConfigFile, ImportError,
    candidate::{Candidate, Findings},
    readers::Reader,
};
use crate::Protocols;

/// The product with the most settings in the files, or the first of several. `None` if the files have no settings of any product.
pub(super) fn product(protocols: &Protocols, files: &[ConfigFile]) -> Option<&'static Product> {
    let mut scores = Vec::new();
    for product in protocols.products() {
        let Ok(Findings { candidates, .. }) = Findings::new(product, files) else { continue };
        let known = candidates.iter().filter(|candidate| candidate.is_known()).count();
        let has_distinctive = candidates.iter().any(|candidate| candidate.is_distinctive(product));
        if known > 0 {
            scores.push((product, (has_distinctive, known)));
        }
    }
    let &(first, best) = scores.iter().min_by_key(|(_, score)| Reverse(*score))?;
    // Loki, Mimir and Tempo have the same settings. So the product whose name is most frequent wins.
    let texts: Vec<_> =
        files.iter().map(|file| format!("{} {}", file.name, file.text).to_lowercase()).collect();
    let frequency = |name: &str| texts.iter().map(|text| text.matches(name).count()).sum::<usize>();
    let relatives = Reader::of(first).products;
    scores.retain(|(product, score)| *score == best && relatives.contains(&product.name));
    let products = scores.into_iter().map(|(product, _)| product);
    products.min_by_key(|product| Reverse(frequency(product.name))).or(Some(first))
}

/// Refuses files that have settings of another product, and none of the named one.
pub(super) fn refuse_other_product(
    named: &Product,
    own: &[Candidate],
    protocols: &Protocols,
    files: &[ConfigFile],
) -> Result<(), ImportError> {
    if own.iter().any(Candidate::is_known) {
        return Ok(());
    }
    let Some(other) = product(protocols, files) else { return Ok(()) };
    let candidates = Findings::new(other, files)?.candidates;
    let Some(Candidate { location, name, .. }) = candidates.iter().find(|found| found.is_distinctive(other))
    else {
        return Ok(());
    };
    let problem = format!(
        "{} has no setting {name}: name the product of this file, such as with --protocol {}",
        named.title, other.name
    );
    Err(ImportError::at_line(&files[location.file], location.line, problem))
}
