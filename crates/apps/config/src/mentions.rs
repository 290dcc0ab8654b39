//! Recognises names that rumormill does not read, although users can expect an effect. They get a warning, and never
//! give a value.

use rumormill_protocol::{Notation, Product};

use crate::readers::Reader;

/// A name with one of these words is about gossip or failure detection. They are written as [`letters`] returns them.
const TOPICS: [&str; 8] =
    ["gossip", "memberlist", "failuredetect", "convict", "suspicion", "suspect", "heartbeat", "pushpull"];

/// Names of settings that most files also use for other things.
const COMMON_WORDS: [&str; 3] = ["name", "node", "enabled"];

/// A name with at least this many letters also counts at the end of a longer word, such as `REDIS_CLUSTER_NODE_TIMEOUT`.
const DISTINCT_LETTERS_MIN: usize = 9;

/// A misspelled key has at most one wrong letter for each `LETTERS_PER_TYPO` letters, and at most `TYPOS_MAX` in all.
const LETTERS_PER_TYPO: usize = 5;
const TYPOS_MAX: usize = 3;

/// A name in lower case and without separators. `gossip_nodes`, `gossip-nodes` and `gossipNodes` have the same letters.
pub(crate) fn letters(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|letter| letter.to_ascii_lowercase()).collect()
}

/// Whether a key or its table is about gossip or failure detection.
pub(crate) fn is_about_gossip(path: &str) -> bool {
    path.rsplit('.').take(2).map(letters).any(|name| TOPICS.iter().any(|topic| name.contains(topic)))
}

/// The key of the product that differs from this one in only a few letters.
pub(crate) fn misspelled(product: &Product, path: &str) -> Option<&'static str> {
    let known = product.keys.iter().map(|key| key.path);
    let near = known.filter(|known| known.len().abs_diff(path.len()) <= TYPOS_MAX);
    let (typos, nearest) = near.map(|known| (strsim::osa_distance(known, path), known)).min()?;
    (1..=TYPOS_MAX.min(nearest.len() / LETTERS_PER_TYPO)).contains(&typos).then_some(nearest)
}

/// The names of the simulated settings of one product, without their tables.
pub(crate) struct SettingNames {
    /// The keys of names and secrets. Other programs have similar ones, so only the exact word counts.
    exact: Vec<&'static str>,
    /// The [`letters`] of all other keys.
    similar: Vec<String>,
}

impl SettingNames {
    pub(crate) fn new(product: &Product, reader: &Reader) -> Self {
        let mut exact = Vec::new();
        let mut similar = Vec::new();
        for key in product.keys {
            let aliases = reader.aliases.iter().filter(|alias| alias.path == key.path && !alias.is_in_values);
            let names = aliases.map(|alias| alias.name).chain([key.path]).filter_map(distinct_part);
            if matches!(key.notation, Notation::Name { .. } | Notation::Secret) {
                exact.extend(names);
                continue;
            }
            similar.extend(names.map(letters));
            if key.setting.len() >= DISTINCT_LETTERS_MIN {
                similar.push(letters(key.setting));
            }
        }
        Self { exact, similar }
    }

    /// Whether a dotted path ends with one of the names.
    pub(crate) fn has_key(&self, path: &str) -> bool {
        distinct_part(path).is_some_and(|word| self.has(word))
    }

    /// The names in a text, each with its line. Comments and the uses of variables do not count.
    pub(crate) fn in_text<'a>(&self, text: &'a str) -> Vec<(usize, &'a str)> {
        let is_separator = |letter: char| !letter.is_ascii_alphanumeric() && !"_-${(".contains(letter);
        let mut found = Vec::new();
        for (line, text) in (1..).zip(text.lines()) {
            let code = text.split('#').next().unwrap_or_default();
            let words = code.split(is_separator).filter(|word| !word.contains('$'));
            found.extend(words.filter(|word| self.has(word)).map(|word| (line, word)));
        }
        found
    }

    fn has(&self, word: &str) -> bool {
        let own = letters(word);
        let is_similar =
            |name: &String| own == *name || name.len() >= DISTINCT_LETTERS_MIN && own.ends_with(name);
        self.exact.contains(&word) || self.similar.iter().any(is_similar)
    }
}

/// The part of a dotted path that identifies the setting, such as `zone_aware_routing` of
/// `memberlist.zone_aware_routing.enabled`.
fn distinct_part(path: &str) -> Option<&str> {
    path.rsplit('.').find(|part| !COMMON_WORDS.contains(&part.trim_start_matches('-')))
}
