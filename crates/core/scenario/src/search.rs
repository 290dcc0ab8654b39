//! Keyword search for `rumormill keys`, with synonyms and typo correction.

use crate::{Protocols, ScenarioKey, keys::RENAMED_KEYS, keys::keys};

/// A word must be at least this similar to a known word to count as a misspelling.
const MISSPELLING_SIMILARITY_MIN: f64 = 0.75;

/// Minimum length for matching a synonym by prefix.
const PREFIX_LENGTH_MIN: usize = 4;

/// A set of synonyms and the keys they lead to.
struct Topic {
    /// The synonyms, starting with the topic's name.
    words: &'static [&'static str],
    /// Key paths. A trailing dot matches a whole table.
    keys: &'static [&'static str],
    /// Explains that the feature isn't configurable.
    note: Option<&'static str>,
}

const fn topic(words: &'static [&'static str], keys: &'static [&'static str]) -> Topic {
    Topic { words, keys, note: None }
}

static TOPICS: &[Topic] = &[
    topic(
        &[
            "bandwidth",
            "throughput",
            "speed",
            "throttle",
            "bitrate",
            "uplink",
            "upload",
            "downlink",
            "download",
            "shaping",
        ],
        &[
            "network.rate",
            "network.downlink_rate",
            "network.between.rate",
            "group.uplink_rate",
            "group.downlink_rate",
        ],
    ),
    topic(
        &["queue", "buffer", "backlog", "congestion"],
        &["network.rate", "network.downlink_rate", "workload.writes_per_second", "node.retransmit_mult"],
    ),
    topic(
        &["latency", "ping", "rtt", "round trip", "distance", "lag", "slow"],
        &["network.latency", "network.jitter", "network.between.latency", "fault.delay"],
    ),
    topic(
        &[
            "firewall",
            "iptables",
            "acl",
            "port",
            "netsplit",
            "split",
            "isolate",
            "disconnect",
            "unreachable",
            "outage",
            "asymmetric",
        ],
        &["fault.kind", "fault.nodes", "fault.between", "fault.direction", "fault.for"],
    ),
    Topic {
        words: &["mtu", "packet size", "datagram", "fragment", "fragmentation", "jumbo"],
        keys: &["workload.write_bytes", "cluster.value_bytes", "network.ip"],
        note: Some(
            "The maximum packet size is not configurable. UDP payloads are at most 1,200 bytes with \
             QUIC, 1,400 with memberlist and 1,150 with foca. These keys affect packet contents:",
        ),
    },
    topic(
        &["failure", "fail", "kill", "die", "death", "shutdown", "reboot", "oom"],
        &["fault.kind", "fault.nodes", "fault.at"],
    ),
    topic(
        &["freeze", "hang", "suspend", "gc", "overload", "starvation", "stall"],
        &["fault.kind", "fault.every", "fault.for"],
    ),
    topic(
        &["upgrade", "version", "canary", "mixed", "rolling"],
        &["group.nodes", "group.node", "fault.over"],
    ),
    topic(&["region", "datacenter", "dc", "rack", "az", "site"], &["zones.", "topology", "network.between."]),
    topic(&["duration", "length", "runtime", "seconds", "minutes"], &["phases."]),
    topic(&["size", "members", "servers", "hosts", "agents"], &["cluster.nodes"]),
    topic(&["cost", "money", "bill", "currency"], &["price_per_gb"]),
    topic(
        &["load", "traffic", "qps", "events", "updates"],
        &["workload.writes_per_second", "workload.write_bytes"],
    ),
    topic(
        &["churn", "scaling", "autoscaling", "turnover"],
        &["workload.joins_per_second", "workload.leaves_per_second", "fault.kind"],
    ),
    topic(&["ntp", "time drift"], &["fault.drift"]),
    topic(&["retry join", "rejoin", "bootstrap", "discovery"], &["cluster.boot", "cluster.seeds"]),
    Topic {
        words: &["reconnect timeout", "reap", "forget", "tombstone"],
        keys: &["node.reconnect_interval"],
        note: Some(
            "The time until a dead member is reaped (`reconnect_timeout`) is not configurable. \
            Related keys:",
        ),
    },
    topic(&["blob", "payload"], &["workload.write_bytes"]),
    topic(
        &["data", "content", "records", "compressible"],
        &["workload.values", "workload.name", "cluster.state_bytes"],
    ),
    topic(&["encryption", "tls"], &["node.encrypt"]),
];

/// The results of a [`search`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MatchingKeys {
    /// The matching keys, best first.
    pub keys: Vec<ScenarioKey>,
    /// A note to print above the keys.
    pub note: Option<String>,
}

/// The error returned when a [`search`] finds nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no keys match \"{word}\"\nhint: try `rumormill keys metrics`, or a topic: {}", topic_names())]
pub struct NoMatchingKey {
    word: String,
}

fn topic_names() -> String {
    let names: Vec<_> = TOPICS.iter().map(|topic| topic.words[0]).collect();
    names.join(", ")
}

/// Searches the scenario keys, ranking name matches first, then synonyms, then description matches.
///
/// # Errors
/// If nothing matches, even after typo correction.
pub fn search(word: &str, protocols: &Protocols) -> Result<MatchingKeys, NoMatchingKey> {
    let all = keys(protocols);
    let word = normalize(word.trim());
    if word.is_empty() {
        return Ok(MatchingKeys { keys: all, note: None });
    }

    let mut found = MatchingKeys::default();
    found.add(&all, |key| key.path.split_once('.').is_some_and(|(table, _)| table == word));
    found.add(&all, |key| has_word(&key.path, &word, false));
    for (old, new) in RENAMED_KEYS {
        let old = normalize(old);
        if old == word || old.rsplit('.').next() == Some(&word) {
            found.add(&all, |key| key.path == *new);
        }
    }
    for topic in TOPICS.iter().filter(|topic| topic.words.iter().any(|known| matches_by_prefix(&word, known)))
    {
        found.add_topic(topic, &all);
    }
    for is_whole in [true, false] {
        found.add(&all, |key| texts(key).any(|text| has_word(text, &word, is_whole)));
    }
    if !found.keys.is_empty() {
        return Ok(found);
    }

    // Nothing matched, so try the word as a misspelled synonym.
    let shown = word.escape_debug();
    let Some((known, topic)) = nearest(&word) else {
        return Err(NoMatchingKey { word: shown.to_string() });
    };
    found.add_topic(topic, &all);
    found.note = Some(format!("No keys match \"{shown}\". Showing results for \"{known}\":"));
    Ok(found)
}

impl MatchingKeys {
    /// Appends the matching keys, skipping duplicates.
    fn add(&mut self, all: &[ScenarioKey], matches: impl Fn(&ScenarioKey) -> bool) {
        for key in all {
            if matches(key) && !self.keys.contains(key) {
                self.keys.push(key.clone());
            }
        }
    }

    fn add_topic(&mut self, topic: &Topic, all: &[ScenarioKey]) {
        for path in topic.keys {
            self.add(all, |key| key.path == *path || path.ends_with('.') && key.path.starts_with(path));
        }
        self.note = self.note.take().or(topic.note.map(str::to_owned));
    }
}

/// Lowercases `text` and replaces hyphens and underscores with spaces.
fn normalize(text: &str) -> String {
    text.to_lowercase().replace(['-', '_'], " ")
}

/// Whether two words are equal, or one is a longer form of the other, such as a plural.
fn matches_by_prefix(word: &str, known: &str) -> bool {
    let (short, long) = if word.len() < known.len() { (word, known) } else { (known, word) };
    word == known || short.len() >= PREFIX_LENGTH_MIN && long.starts_with(short)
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

/// The closest synonym to a misspelled word, and its topic.
fn nearest(word: &str) -> Option<(&'static str, &'static Topic)> {
    let mut nearest = (MISSPELLING_SIMILARITY_MIN, None);
    for topic in TOPICS {
        for &known in topic.words {
            let similarity = strsim::normalized_damerau_levenshtein(word, known);
            if similarity >= nearest.0 {
                nearest = (similarity, Some((known, topic)));
            }
        }
    }
    nearest.1
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing;

    fn paths(word: &str) -> Vec<String> {
        let found = search(word, &testing::protocols()).expect("there are keys");
        found.keys.into_iter().map(|key| key.path).collect()
    }

    #[test]
    fn synonyms_find_keys() {
        for (word, key) in [
            ("bandwidth", "network.rate"),
            ("Bandwith", "network.rate"),
            ("firewall", "fault.direction"),
            ("firewalls", "fault.kind"),
            ("mtu", "workload.write_bytes"),
            ("packet size", "workload.write_bytes"),
            ("datacenter", "zones.name"),
            ("upgrade", "group.node"),
            ("loss", "network.loss"),
        ] {
            assert!(paths(word).iter().any(|path| path == key), "{word}: {:?}", paths(word));
        }
        assert_eq!(paths("bandwidth")[0], "network.rate");
    }

    #[test]
    fn best_match_is_listed_first() {
        for (word, key) in [
            ("queue", "network.rate"),
            ("reconnect_timeout", "node.reconnect_interval"),
            ("retry_join", "cluster.boot"),
            ("upload", "network.rate"),
            ("blob", "workload.write_bytes"),
            ("fault", "fault.at"),
        ] {
            assert_eq!(paths(word)[0], key, "{word}");
        }
        assert!(!paths("fault").iter().any(|path| path == "zones.nodes"), "\"default\" is another word");
    }

    #[test]
    fn each_topic_has_existing_keys() {
        let all = keys(&testing::protocols());
        for path in TOPICS.iter().flat_map(|topic| topic.keys) {
            assert!(all.iter().any(|key| key.path.starts_with(path)), "{path}");
        }
    }

    #[test]
    fn an_unknown_word_gets_the_list_of_topics() {
        let none = search("xyzzy", &testing::protocols()).expect_err("no key").to_string();
        assert!(none.contains("\"xyzzy\""), "{none}");
        assert!(none.contains("bandwidth"), "{none}");
    }
}
