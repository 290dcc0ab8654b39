//! Finds options and environment variables in any text: a command line, a unit file, or a manifest for Docker Compose or Kubernetes.

use super::hcl::{HclEntry, HclValue};

/// The last value of an option such as `-memberlist.gossip-nodes`, or of a variable. An option without a value counts as `true`.
pub(super) fn find(text: &str, name: &str) -> Option<HclEntry> {
    let is_between = |letter: char| letter.is_whitespace() || "\"'`,[]{}\\".contains(letter);
    let mut words = Vec::new();
    for (line, text) in (1..).zip(text.lines()).filter(|(_, text)| !text.trim_start().starts_with('#')) {
        words.extend(text.split(is_between).filter(|word| !word.is_empty()).map(|word| (line, word)));
    }
    let mut found = None;
    for (index, (line, word)) in words.iter().enumerate() {
        if word.starts_with('-') != name.starts_with('-') {
            continue;
        }
        // Go accepts one or two dashes.
        let Some(rest) = word.trim_start_matches('-').strip_prefix(name.trim_start_matches('-')) else {
            continue;
        };
        let mut next = words[index + 1..].iter().map(|(_, word)| *word).filter(|word| *word != "value:");
        let value = match rest {
            "" | "=" | ":" => next.next().filter(|next| !next.starts_with('-')).unwrap_or("true"),
            _ => match rest.strip_prefix(['=', ':']) {
                Some(value) => value,
                None => continue,
            },
        };
        found =
            Some(HclEntry { line: *line, name: name.to_owned(), value: HclValue::Text(value.to_owned()) });
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_and_variables_are_found_wherever_users_set_them() {
        for (text, name, expected) in [
            ("loki -memberlist.gossip-nodes=5 -target=all", "-memberlist.gossip-nodes", Some("5")),
            ("args:\n  - --memberlist.gossip-nodes=5", "-memberlist.gossip-nodes", Some("5")),
            ("args: [\"--cluster.probe-interval\", \"2s\"]", "--cluster.probe-interval", Some("2s")),
            ("- --ml-wan-config\n- --port=7472", "--ml-wan-config", Some("true")),
            ("CLUSTER_HOSTNAME=node1\nCLUSTER_HOSTNAME=node2", "CLUSTER_HOSTNAME", Some("node2")),
            ("environment:\n  CLUSTER_HOSTNAME: 'node1'", "CLUSTER_HOSTNAME", Some("node1")),
            ("- name: CLUSTER_HOSTNAME\n  value: \"node1\"", "CLUSTER_HOSTNAME", Some("node1")),
            ("# CLUSTER_HOSTNAME=node1\nMY_CLUSTER_HOSTNAME=a", "CLUSTER_HOSTNAME", None),
            ("-memberlist.gossip-nodes-max=5", "-memberlist.gossip-nodes", None),
        ] {
            let found = find(text, name).map(|entry| entry.value);
            assert_eq!(found, expected.map(|value| HclValue::Text(value.to_owned())), "{text}");
        }
    }
}
