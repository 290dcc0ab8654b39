//! Finds the keys for a word, also if the keys use another word for the same thing.

use crate::{Protocols, ScenarioKey, keys::keys};

/// A word must be at least this similar to a known word to count as a misspelling.
const MISSPELLING_SIMILARITY_MIN: f64 = 0.75;

/// Shorter words only match whole words.
const LONG_WORD: usize = 4;

/// A subject with the words that people use for it.
struct Topic {
    /// The first word is its name.
    words: &'static [&'static str],
    /// Paths of the keys that belong to it. A path that ends with a dot stands for all keys below it.
    keys: &'static [&'static str],
    /// Features that no key sets.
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
            "No key sets the maximum size of a packet. Its UDP payload has up to 1,200 bytes over QUIC, \
             1,400 with memberlist and 1,150 with foca. These keys change what packets carry:",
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
        note: Some("No key sets when a node forgets a dead member (reconnect_timeout). These keys are near:"),
    },
    topic(&["blob", "payload"], &["workload.write_bytes"]),
    topic(
        &["data", "content", "records", "compressible"],
        &["workload.values", "workload.name", "cluster.state_bytes"],
    ),
    topic(&["encryption", "tls"], &["node.encrypt"]),
];

/// Former key names, in normalized form, and the keys that replaced them.
static RENAMED_KEYS: &[(&str, &str)] = &[
    ("node.partners", "node.neighbors"),
    ("node.judge only when connected", "node.defer_dead_when_isolated"),
    ("node.member choice", "node.member_selection"),
    ("network.down", "network.downlink_rate"),
    ("group.up", "group.uplink_rate"),
    ("group.down", "group.downlink_rate"),
    ("network.burst", "network.loss_burst"),
    ("workload.in turn", "workload.round_robin"),
    ("workload.shared", "workload.hot_key_fraction"),
    ("workload.deletes", "workload.delete_fraction"),
    ("workload.counted", "workload.measured_nodes"),
    ("phases.head start", "phases.fault_lead_time"),
    ("fault.reading", "fault.drain_per_packet"),
    ("fault.during", "fault.repeat_for"),
    ("fault.longest", "fault.max_udp_bytes"),
];

/// The keys that a search found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MatchingKeys {
    /// The keys. The best ones come first.
    pub keys: Vec<ScenarioKey>,
    /// A hint for the reader, which stands before the keys.
    pub note: Option<String>,
}

/// A word that no key is about.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no key is about \"{word}\"; there are keys for {}", topic_names())]
pub struct NoMatchingKey {
    word: String,
}

fn topic_names() -> String {
    let names: Vec<_> = TOPICS.iter().map(|topic| topic.words[0]).collect();
    names.join(", ")
}

/// Finds the keys for a word. Keys with the word in their name come first, then those of a subject with this name, and then those
/// whose text has the word.
///
/// # Errors
/// If there are none. The text lists the subjects.
pub fn search(word: &str, protocols: &Protocols) -> Result<MatchingKeys, NoMatchingKey> {
    let all = keys(protocols);
    let word = normalize(word.trim());
    if word.is_empty() {
        return Ok(MatchingKeys { keys: all, note: None });
    }
    let mut found = MatchingKeys::default();
    found.add(&all, |key| has_word(&key.path, &word, false));
    for (old, new) in RENAMED_KEYS {
        if *old == word || old.rsplit('.').next() == Some(&word) {
            found.add(&all, |key| key.path == *new);
        }
    }
    for topic in TOPICS.iter().filter(|topic| topic.words.iter().any(|known| is_same(&word, known))) {
        found.add_topic(topic, &all);
    }
    for is_whole in [true, false] {
        found.add(&all, |key| texts(key).any(|text| has_word(text, &word, is_whole)));
    }
    if !found.keys.is_empty() {
        return Ok(found);
    }
    let shown = word.escape_debug();
    let Some((known, topic)) = nearest(&word) else {
        return Err(NoMatchingKey { word: shown.to_string() });
    };
    found.add_topic(topic, &all);
    found.note = Some(format!("No key mentions \"{shown}\". These keys are about \"{known}\":"));
    Ok(found)
}

impl MatchingKeys {
    /// Adds the keys that fit, each once.
    fn add(&mut self, all: &[ScenarioKey], fits: impl Fn(&ScenarioKey) -> bool) {
        for key in all {
            if fits(key) && !self.keys.contains(key) {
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

/// A text in lower case, with spaces between its words.
fn normalize(text: &str) -> String {
    text.to_lowercase().replace(['-', '_'], " ")
}

/// Whether two words are equal, or one is a longer form of the other, such as a plural.
fn is_same(word: &str, known: &str) -> bool {
    let (short, long) = if word.len() < known.len() { (word, known) } else { (known, word) };
    word == known || short.len() >= LONG_WORD && long.starts_with(short)
}

/// Whether a text has this word, or one that begins with it. So `fault` does not find `default`.
fn has_word(text: &str, word: &str, is_whole: bool) -> bool {
    let text = normalize(text);
    text.match_indices(word).any(|(start, _)| {
        let before = &text[..start];
        let after = &text[start + word.len()..];
        !(before.ends_with(char::is_alphanumeric) || is_whole && after.starts_with(char::is_alphanumeric))
    })
}

/// The texts about a key, without its path.
fn texts(key: &ScenarioKey) -> impl Iterator<Item = &str> {
    let values = key.values.iter().flat_map(|(name, description)| [name.as_str(), description]);
    std::iter::once(key.description.as_str()).chain(values)
}

/// The known word that a misspelled word means, with its topic.
fn nearest(word: &str) -> Option<(&'static str, &'static Topic)> {
    let mut nearest = (MISSPELLING_SIMILARITY_MIN, None);
    for topic in TOPICS {
        for &known in topic.words {
            let likeness = strsim::normalized_damerau_levenshtein(word, known);
            if likeness >= nearest.0 {
                nearest = (likeness, Some((known, topic)));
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
    fn words_of_users_find_the_keys_that_use_other_words() {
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

    /// Words of operators, with the first key that helps them.
    #[test]
    fn the_first_key_is_the_one_that_the_user_needs() {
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
    fn an_unknown_word_gets_the_list_of_subjects() {
        let none = search("xyzzy", &testing::protocols()).expect_err("no key").to_string();
        assert!(none.contains("\"xyzzy\"") && none.contains("bandwidth"), "{none}");
    }
}
