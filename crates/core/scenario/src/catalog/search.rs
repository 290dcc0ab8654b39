//! Finds keys by a word, or by a misspelled path.

use rumormill_protocol::Error;

use crate::{
    Protocols, ScenarioKey, Shape,
    catalog::{FIXED, fixed},
    settings::syntax::paths,
};

/// Added to a suggestion's similarity score (0 to 1) if it is in the same table as the unknown key.
const SAME_TABLE_BONUS: f64 = 0.25;

/// Minimum similarity for suggesting a key from another table, when the user named a valid table.
const MIN_OTHER_TABLE_SIMILARITY: f64 = 0.75;

/// Searches the scenario keys, ranking matches in the path before those in the description.
///
/// # Errors
/// If nothing matches.
pub fn search(word: &str, protocols: &Protocols) -> Result<Vec<ScenarioKey>, Error> {
    let wanted = normalize(word.trim());
    let rank = |key: &ScenarioKey| {
        let is_described = |is_whole| texts(key).any(|text| has_word(text, &wanted, is_whole));
        [has_word(&key.path, &wanted, false), is_described(true), is_described(false)]
            .iter()
            .position(|found| *found)
    };

    let mut found = super::keys(protocols);
    found.retain(|key| rank(key).is_some());
    found.sort_by_cached_key(rank);
    if found.is_empty() { Err(unknown_key_error(word, word, protocols)) } else { Ok(found) }
}

/// Lowercases `text` and replaces hyphens and underscores with spaces.
fn normalize(text: &str) -> String {
    text.to_lowercase().replace(['-', '_'], " ")
}

/// Matches `word` at a word boundary, so `fault` doesn't find `default`. Unless `is_whole` is set, a prefix
/// is enough.
fn has_word(text: &str, word: &str, is_whole: bool) -> bool {
    let text = normalize(text);
    text.match_indices(word).any(|(start, _)| {
        let before = &text[..start];
        let after = &text[start + word.len()..];
        !(before.ends_with(char::is_alphanumeric) || is_whole && after.starts_with(char::is_alphanumeric))
    })
}

/// A key's searchable text, apart from its path.
fn texts(key: &ScenarioKey) -> impl Iterator<Item = &str> {
    let values = key.values.iter().flat_map(|(name, description)| [name.as_str(), description]);
    std::iter::once(key.description.as_str()).chain(values)
}

/// The error for an unknown `path`, which the message calls `shown`.
pub(crate) fn unknown_key_error(path: &str, shown: &str, protocols: &Protocols) -> Error {
    let nearest = nearest(path, protocols);

    // Users often guess a synonym that edit distance can't match, so list the keys of a small table.
    let table =
        fixed(paths::parent(&nearest)).filter(|table| table.shape != Shape::Table || table.path == "network");
    let siblings = table.map(|table| {
        let names: Vec<_> = table.children().map(ScenarioKey::name).collect();
        format!(" Valid keys in `{}`: {}", table.header(), names.join(", "))
    });
    let hint = format!("did you mean `{nearest}`?{}", siblings.unwrap_or_default());
    Error::input(format!("unknown key `{shown}`")).hint(hint).with_key(shown)
}

/// Suggests the key closest to `path`, including one with the right name in another table. The keys of a
/// list are only matched with each other.
fn nearest(path: &str, protocols: &Protocols) -> String {
    let table = if super::node_setting(path).is_some() { "node" } else { paths::parent(path) };
    let is_fault = path.starts_with("fault.");
    if paths::last(path) == "duration" {
        return if is_fault { "fault.for" } else { "phases.measure" }.to_owned();
    }

    let similarity_min = match fixed(table).map(|table| &table.shape) {
        Some(Shape::List(_)) => f64::INFINITY,
        Some(Shape::Table) => MIN_OTHER_TABLE_SIMILARITY,
        _ => 0.0,
    };
    let lists = FIXED.iter().filter(|key| matches!(key.shape, Shape::List(_)));
    let mut nearest = (f64::MIN, String::new());
    for key in super::keys(protocols).iter().chain(lists) {
        let mut similarity = strsim::normalized_damerau_levenshtein(paths::last(path), key.name());
        if table == paths::parent(&key.path) {
            similarity += SAME_TABLE_BONUS;
        } else if similarity < similarity_min {
            continue;
        }
        if similarity > nearest.0 && key.path.starts_with("fault.") == is_fault {
            nearest = (similarity, key.path.clone());
        }
    }
    nearest.1
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing;

    fn found(word: &str) -> Vec<String> {
        search(word, &testing::protocols()).expect("a match").into_iter().map(|key| key.path).collect()
    }

    #[test]
    fn paths_rank_before_descriptions() {
        assert_eq!(found("Loss")[0], "network.loss");
        assert_eq!(found("warm-up")[0], "phases.warm_up");
        assert!(found("bandwidth").contains(&"network.rate".to_owned()));
        assert!(!found("fault").contains(&"cluster.value_bytes".to_owned()), "it only has a default");
    }

    #[test]
    fn a_typo_gets_a_suggestion() {
        let error = search("latncy", &testing::protocols()).expect_err("a typo");
        assert_eq!(testing::unknown_key(&error).1, "network.latency");
    }
}
