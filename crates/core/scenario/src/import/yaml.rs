//! Finds a value in a YAML file. The file can also contain the product's configuration inside another one, as in Helm's values and in
//! Kubernetes' ConfigMaps.

use super::hcl::{self, HclEntry, HclValue};

/// The last value with a dotted path, at any depth.
pub(super) fn find(text: &str, path: &str) -> Option<HclEntry> {
    let mut open = Vec::<(usize, &str)>::new();
    let mut found = None;
    for (line, text) in (1..).zip(text.lines()) {
        let content = text.trim_start_matches([' ', '-']);
        let Some((name, value)) = content.split_once(':').filter(|_| !content.starts_with('#')) else {
            continue;
        };
        let indent = text.len() - content.len();
        open.retain(|(other, _)| *other < indent);
        open.push((indent, name.trim().trim_matches(['"', '\''])));
        let names: Vec<_> = open.iter().map(|(_, name)| *name).collect();
        let value = value.split(" #").next().unwrap_or_default().trim().trim_end_matches(',');
        for first in 0..names.len() {
            let reached = names[first..].join(".");
            let value = match path.strip_prefix(&reached) {
                Some("") => HclValue::Text(value.trim_matches(['"', '\'']).to_owned()),
                // A table on one line, such as `memberlist: {gossip_nodes: 5}`.
                Some(rest) if rest.starts_with('.') && value.starts_with('{') => {
                    let Ok(entries) = hcl::parse(value) else { continue };
                    let Some(entry) = super::find(&entries, &rest[1..]) else { continue };
                    entry.value.clone()
                }
                _ => continue,
            };
            found = Some(HclEntry { line, name: path.to_owned(), value });
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_found_in_the_file_and_in_files_that_contain_it() {
        let file = "server:\n  gossip_nodes: 9\nmemberlist:\n  join_members:\n    - loki:7946\n  gossip_nodes: 5 # more\n";
        let helm = "loki:\n  structuredConfig:\n    memberlist:\n      gossip_nodes: 5\n";
        let map = "kind: ConfigMap\ndata:\n  loki.yaml: |\n    memberlist:\n      gossip_nodes: \"5\"\n";
        let short = "memberlist: {join_members: [a], gossip_nodes: 5}";
        for text in [file, helm, map, short] {
            let found = find(text, "memberlist.gossip_nodes").map(|entry| entry.value);
            assert_eq!(found, Some(HclValue::Text("5".to_owned())), "{text}");
        }
        assert!(find("memberlist:\nother:\n  gossip_nodes: 5", "memberlist.gossip_nodes").is_none());
        assert!(find("#memberlist:\n  gossip_nodes: 5", "memberlist.gossip_nodes").is_none());
    }
}
