//! Configuration files, options and environment variables of products such as Consul, Loki and Redis: reads their gossip settings, and
//! writes the lines that change them. Each protocol declares the keys of its products ([`Product`]).

mod arguments;
mod hcl;
mod lines;
mod writing;
mod yaml;

use rumormill_protocol::{FileFormat, Notation, Product, ProductKey};
use serde_json::Value as Json;
use thiserror::Error;

use crate::{Protocols, Scenario, ScenarioBuilder, ScenarioError};
use hcl::{HclEntry, HclValue};
pub use writing::{ChangedSetting, SettingsChange, change, changes, nothing_in, shown};

/// The product whose file is expected if the builder has no protocol.
const DEFAULT_PRODUCT: &str = "consul";

/// A configuration file that was applied.
#[derive(Clone, Copy, Debug)]
pub struct Imported {
    /// The product that the file belongs to.
    pub product: &'static Product,
    /// Whether the file has any gossip settings. Without them, the defaults of the product apply.
    pub has_settings: bool,
}

/// The reason why a configuration file cannot be applied. The text names the line and the key, if there is one.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ImportError {
    /// A line of the file is wrong.
    #[error("line {line}: {problem}")]
    AtLine {
        /// Line number, from 1.
        line: usize,
        /// The problem and its fix.
        problem: String,
    },
    /// The product with this title has no settings that a file could change.
    #[error("{0} has no gossip settings: leave this option out")]
    NoSettings(&'static str),
    /// The scenario names no product with such a file.
    #[error(transparent)]
    Scenario(#[from] ScenarioError),
}

impl ImportError {
    fn at_line(line: usize, problem: impl Into<String>) -> Self {
        Self::AtLine { line, problem: problem.into() }
    }
}

/// Applies the gossip settings in the text of a configuration file. Other keys in it are ignored.
///
/// # Errors
/// If the protocol of the builder has no such file, if the text is damaged, or if a gossip setting is unknown or out of range.
pub fn apply(builder: &mut ScenarioBuilder, text: &str) -> Result<Imported, ImportError> {
    if builder.product()?.is_none() {
        let is_redis_file = text.lines().any(|line| line.trim_start().starts_with("cluster-"));
        let default_product = if is_redis_file { "valkey" } else { DEFAULT_PRODUCT };
        builder.set(&format!("protocol={default_product}"))?;
    }
    let product = builder.product()?.expect("the builder has a product");
    if product.keys.is_empty() {
        return Err(ImportError::NoSettings(product.title));
    }
    let has_options = product.keys.iter().any(ProductKey::is_option);
    let entries = match product.format {
        // The file can also have the options, as a manifest for Kubernetes.
        FileFormat::Json if has_options && !text.trim_start().starts_with('{') => Vec::new(),
        FileFormat::Hcl | FileFormat::Json => hcl::parse(text)?,
        FileFormat::Lines => lines::parse(text),
        FileFormat::Yaml => Vec::new(),
    };
    refuse_unknown(product, &entries)?;
    let mut has_settings = false;
    for key in product.keys {
        let found = match product.format {
            _ if key.is_option() || key.is_variable() => arguments::find(text, key.path),
            FileFormat::Yaml => yaml::find(text, key.path),
            _ => find(&entries, key.path).cloned(),
        };
        let Some(entry) = found.filter(|_| key.applies(product.preset(builder.preset()))) else { continue };
        let Some(value) = scenario_value(key, &entry, &entries)? else { continue };
        builder.set(&format!("node.{}={value}", key.setting)).map_err(|error| match error {
            ScenarioError::Unfit { found, wanted, .. } => {
                ImportError::at_line(entry.line, format!("{} is {found}, but must be {wanted}", key.path))
            }
            other => ImportError::at_line(entry.line, other.to_string()),
        })?;
        has_settings = true;
    }
    Ok(Imported { product, has_settings })
}

/// The last entry with a dotted path. As in Consul, it replaces earlier ones.
fn find<'a>(entries: &'a [HclEntry], path: &str) -> Option<&'a HclEntry> {
    let (first, rest) = path.split_once('.').map_or((path, None), |(first, rest)| (first, Some(rest)));
    let mut found = None;
    for entry in entries.iter().filter(|entry| entry.name == first) {
        match (rest, &entry.value) {
            (None, _) => found = Some(entry),
            (Some(rest), HclValue::Table(inner)) => found = find(inner, rest).or(found),
            (Some(_), HclValue::Text(_)) => {}
        }
    }
    found
}

/// Refuses keys that the product lacks in tables for gossip, such as `gossip_lan`. They are probably misspelled.
fn refuse_unknown(product: &Product, entries: &[HclEntry]) -> Result<(), ImportError> {
    for entry in entries.iter().filter(|entry| entry.name.starts_with("gossip")) {
        let HclValue::Table(inner) = &entry.value else { continue };
        let table = format!("{}.", entry.name);
        let known: Vec<_> = product.keys.iter().filter_map(|key| key.path.strip_prefix(&table)).collect();
        let Some(HclEntry { line, name, .. }) =
            inner.iter().find(|inner_entry| !known.contains(&inner_entry.name.as_str()))
        else {
            continue;
        };
        let fix = match known.as_slice() {
            [] => "name the product of this file with --protocol".to_owned(),
            known => format!("remove it, or use one of {}", known.join(", ")),
        };
        return Err(ImportError::at_line(
            *line,
            format!("{} has no setting {table}{name}: {fix}", product.title),
        ));
    }
    Ok(())
}

/// The value in the notation of a scenario. `None` if it does not change the setting.
fn scenario_value(
    key: &ProductKey,
    entry: &HclEntry,
    entries: &[HclEntry],
) -> Result<Option<String>, ImportError> {
    let HclValue::Text(text) = &entry.value else {
        return Err(ImportError::at_line(
            entry.line,
            format!("{} is a table or list, but must be one value", key.path),
        ));
    };
    Ok(Some(match (key.notation, text.as_str()) {
        (Notation::Same, _) => text.clone(),
        (Notation::Selects(..), "" | "false" | "off" | "disabled" | "0") => return Ok(None),
        (Notation::Selects(value, _), _) => value.to_owned(),
        (Notation::Secret, secret) => (!secret.is_empty()).to_string(),
        (Notation::Flag(yes, _), "true") => yes.to_owned(),
        (Notation::Flag(_, no), "false") => no.to_owned(),
        (Notation::Milliseconds, number) => format!("{number}ms"),
        (Notation::YesNo, "yes") => "true".to_owned(),
        (Notation::YesNo, "no") => "false".to_owned(),
        (Notation::YesNo, other) => {
            return Err(ImportError::at_line(
                entry.line,
                format!("{} is {other:?}, but must be yes or no", key.path),
            ));
        }
        (Notation::Flag(..), other) => {
            return Err(ImportError::at_line(
                entry.line,
                format!("{} is {other:?}, but must be true or false", key.path),
            ));
        }
        (Notation::Name { region, suffix }, name) => {
            let mut pattern = name_pattern(name);
            if let Some((path, default)) = region {
                let region = match find(entries, path) {
                    Some(HclEntry { value: HclValue::Text(region), .. }) => region,
                    _ => default,
                };
                pattern = format!("{pattern}.{region}");
            }
            // As JSON, a name such as 1234 stays a text.
            Json::from(pattern + suffix).to_string()
        }
    }))
}

/// A pattern for the names of all nodes, from the name of one. Each digit becomes `?`, so the names have the same length. If these are too
/// few to tell the nodes apart, the last number becomes `{}`, or `{}` comes at the end.
fn name_pattern(name: &str) -> String {
    let pattern = name.replace(|letter: char| letter.is_ascii_digit(), "?");
    if pattern.matches('?').count() >= 4 {
        return pattern;
    }
    let end = name.rfind(|letter: char| letter.is_ascii_digit()).map_or(name.len(), |last| last + 1);
    let start = name[..end].trim_end_matches(|letter: char| letter.is_ascii_digit()).len();
    format!("{}{{}}{}", &name[..start], &name[end..])
}

/// The product that a scenario names, or the one whose defaults are nearest to its settings. The files of results name only the
/// protocol of the product. `None` if the defaults of the protocol are nearer.
///
/// # Errors
/// If the protocol of the scenario is not among `protocols`.
pub fn product(
    scenario: &Scenario,
    protocols: &Protocols,
) -> Result<Option<&'static Product>, ScenarioError> {
    let Scenario { protocol, node, .. } = scenario;
    let mut nearest = node.product;
    let mut changes_min = protocols.find(protocol)?.changes(node)?.len();
    if nearest.is_some() {
        return Ok(nearest);
    }
    for product in protocols.products() {
        let declared = protocols.find(product.name)?;
        if declared.name == protocol && declared.changes(node)?.len() < changes_min {
            nearest = Some(product);
            changes_min = declared.changes(node)?.len();
        }
    }
    Ok(nearest)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rumormill_models::{Coordinates, MemberlistSettings, ValkeySettings};
    use serde_json::Map;

    use super::*;
    use crate::testing;

    fn protocols() -> Protocols {
        let mut protocols = testing::protocols();
        protocols.add::<ValkeySettings>("valkey");
        protocols
    }

    /// Applies a file and then settings, as the command `run` does.
    fn scenario(protocol: &str, text: &str, settings: &[&str]) -> Result<Scenario, String> {
        let mut builder = ScenarioBuilder::new(protocols());
        if !protocol.is_empty() {
            builder.set(&format!("protocol={protocol}")).expect("a protocol");
        }
        apply(&mut builder, text).map_err(|error| error.to_string())?;
        for setting in settings {
            builder.set(setting).expect("a valid setting");
        }
        builder.finish().map_err(|error| error.to_string())
    }

    fn printed(protocol: &str, text: &str, settings: &[&str]) -> String {
        let scenario = scenario(protocol, text, settings).expect("a valid scenario");
        changes(&scenario, &protocols()).expect("valid defaults")
    }

    #[test]
    fn the_gossip_settings_of_a_consul_file_apply_and_later_settings_win() {
        let text = "datacenter = \"dc1\"\nencrypt = \"pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s=\"\ndisable_coordinates = true\n\
                    gossip_lan {\n  probe_interval = \"1.5s\"\n  gossip_nodes = 4\n}\ngossip_wan {\n  gossip_nodes = 9\n}\n";
        let read = |settings: &[&str]| {
            scenario("", text, settings).expect("a valid scenario").node.read::<MemberlistSettings>()
        };
        let settings = read(&[]);
        assert_eq!((settings.gossip_nodes, settings.probe_interval), (4, Duration::from_millis(1_500)));
        assert!(settings.encrypt && settings.coordinates == Coordinates::Off);
        assert_eq!(read(&["node.gossip_nodes=2"]).gossip_nodes, 2);
        let mut builder = ScenarioBuilder::new(protocols());
        builder.set("node.preset=consul-wan").expect("a preset");
        apply(&mut builder, text).expect("a valid file");
        let settings = builder.finish().expect("a valid scenario").node.read::<MemberlistSettings>();
        assert_eq!((settings.gossip_nodes, settings.probe_interval), (9, Duration::from_secs(5)));
    }

    #[test]
    fn the_scenario_of_a_result_has_the_product_of_its_settings() {
        for (protocol, expected) in [
            ("consul", Some("consul")),
            ("serf", Some("serf")),
            ("nomad", Some("nomad")),
            ("swarm", Some("swarm")),
            ("loki", Some("loki")),
            ("mimir", Some("mimir")),
            ("tempo", Some("tempo")),
            ("memberlist", None),
        ] {
            let mut builder = ScenarioBuilder::new(protocols());
            builder.set(&format!("protocol={protocol}")).expect("a protocol");
            builder.set("node.suspicion_mult=9").expect("a valid setting");
            let measured = builder.finish().expect("a valid scenario");
            let mut again = ScenarioBuilder::new(protocols());
            again.overlay(&measured.to_toml()).expect("a valid file");
            let again = again.finish().expect("a valid scenario");
            let found = product(&again, &protocols()).expect("valid defaults");
            assert_eq!(found.map(|product| product.name), expected, "{protocol}");
        }
    }

    #[test]
    fn serf_and_nomad_have_their_own_keys() {
        let serf = "{\"profile\": \"wan\", \"reconnect_interval\": \"10s\", \"encrypt_key\": \"x\", \"tags\": {\"a\": \"b\"}}";
        let settings = scenario("serf", serf, &[]).expect("a valid file").node.read::<MemberlistSettings>();
        assert_eq!((settings.gossip_nodes, settings.reconnect_interval.as_secs()), (4, 10));
        assert!(settings.encrypt);
        let nomad = "server {\n  enabled = true\n  encrypt = \"x\"\n}\n";
        assert!(
            scenario("nomad", nomad, &[]).expect("a valid file").node.read::<MemberlistSettings>().encrypt
        );
    }

    #[test]
    fn a_file_of_redis_has_a_key_on_each_line() {
        let text = "# Cluster\nport 6379\ncluster-node-timeout 5000\ncluster-replica-no-failover yes\n";
        for product in ["", "valkey", "redis"] {
            let settings = scenario(product, text, &[]).expect("a valid file").node.read::<ValkeySettings>();
            assert_eq!(settings.node_timeout, Duration::from_secs(5));
            assert!(settings.replica_no_failover);
            assert_eq!(settings.ranks_failovers, product != "redis");
            let lines = printed(product, text, &[]);
            assert!(
                lines.ends_with("\ncluster-node-timeout 5000\ncluster-replica-no-failover yes\n"),
                "{lines}"
            );
            let error = scenario(product, "cluster-node-timeout soon", &[]).expect_err("no number");
            assert!(error.starts_with("line 1: cluster-node-timeout is "), "{error}");
        }
    }

    #[test]
    fn the_name_of_one_node_becomes_a_pattern_for_all() {
        for (product, text, expected) in [
            ("consul", "node_name = \"web-12\"", "web-{}"),
            ("consul", "node_name = \"us-east-1a\"", "us-east-{}a"),
            ("consul", "node_name = \"database\"", "database{}"),
            ("consul", "node_name = \"i-0a1b2c3d4\"", "i-?a?b?c?d?"),
            ("consul", "node_name = 1234", "????"),
            ("serf", "{\"node_name\": \"ip-10-0-3-17\"}", "ip-??-?-?-??"),
            ("nomad", "name = \"server-3\"", "server-{}.global"),
            ("nomad", "region = \"eu\"\nname = \"server-3\"", "server-{}.eu"),
            ("nomad", "", "n{}.global"),
            ("loki", "memberlist:\n  node_name: loki-write-1", "loki-write-{}-????????"),
        ] {
            let settings = scenario(product, text, &[]).expect(text).node.read::<MemberlistSettings>();
            assert_eq!(settings.name, expected, "{text}");
            assert_eq!(printed(product, text, &[]), "", "each node has its own name");
        }
    }

    #[test]
    fn errors_name_line_key_and_fix() {
        for (protocol, text, expected) in [
            (
                "",
                "gossip_lan {\n  gossip_nodes = 0\n}",
                "line 2: gossip_lan.gossip_nodes is 0, but must be a whole number from 1 to 64",
            ),
            (
                "",
                "gossip_lan {\n  probe_interval = 5\n}",
                "line 2: gossip_lan.probe_interval is 5, but must be a duration",
            ),
            (
                "",
                "gossip_lan {\n  probe = 5\n}",
                "line 2: Consul has no setting gossip_lan.probe: remove it, or use one of gossip_nodes,",
            ),
            (
                "serf",
                "gossip_lan {\n  probe_interval = \"5s\"\n}",
                "line 2: Serf has no setting gossip_lan.probe_interval: name the product",
            ),
            (
                "",
                "disable_coordinates = 3",
                "line 1: disable_coordinates is \"3\", but must be true or false",
            ),
            (
                "",
                "node_name = \"my web 1\"",
                "line 1: node_name is \"my web {}\", but must be a text of 1 to 128",
            ),
            ("", "encrypt = {}", "line 1: encrypt is a table or list, but must be one value"),
            (
                "foca",
                "",
                "protocol is foca, which is no product with such a file: use consul, serf, nomad, loki",
            ),
            ("swarm", "{}", "Docker Swarm has no gossip settings"),
            (
                "loki",
                "memberlist:\n  gossip_nodes: many",
                "line 2: memberlist.gossip_nodes is \"many\", but must be a whole number from 1 to 64",
            ),
        ] {
            let error = scenario(protocol, text, &[]).expect_err(text);
            assert!(error.starts_with(expected), "{error}");
        }
    }

    #[test]
    fn damaged_files_cause_no_panic() {
        let text = "a \"b\" { c = <<E\nx\nE\n}\n/* d */ gossip_lan = [{ gossip_nodes = 3, probe_interval = \"${1}\\\"s\" }]\n";
        for (index, _) in text.char_indices() {
            let _ = scenario("", &text[..index], &[]);
            for other in "{}[]\"=\\$<#/*\nä".chars() {
                let damaged = format!("{}{other}{}", &text[..index], &text[index + 1..]);
                let _ = scenario("", &damaged, &[]);
            }
        }
    }

    #[test]
    fn changed_settings_are_printed_in_the_syntax_of_the_product() {
        let settings = ["node.probe_interval=1500ms", "node.suspicion_mult=5", "node.coordinates=off"];
        assert_eq!(
            printed("consul", "", &settings),
            "\nLines for Consul's configuration file:\ndisable_coordinates = true\n\
             gossip_lan {\n  probe_interval = \"1500ms\"\n  suspicion_mult = 5\n}\n"
        );
        assert_eq!(
            printed("consul", "", &["node.preset=consul-wan", "node.gossip_nodes=4"]),
            "\nLines for Consul's configuration file:\ngossip_wan {\n  gossip_nodes = 4\n}\n"
        );
        assert_eq!(
            printed("serf", "", &["node.preset=wan", "node.probe_interval=2s", "node.probe_timeout=1s"]),
            "\nLines for Serf's configuration file:\n{\n  \"profile\": \"wan\"\n}\n\nSerf has no setting for probe_interval, \
             probe_timeout.\n"
        );
        assert_eq!(
            printed("nomad", "", &["node.encrypt=true"]),
            "\nEncryption also needs your key in server.encrypt.\n"
        );
        for product in ["consul", "serf", "nomad"] {
            assert_eq!(printed(product, "", &[]), "");
        }
    }

    #[test]
    fn each_product_reads_its_own_settings_and_prints_them_again() {
        let heading = "\nLines for ";
        for (product, text, more, expected) in [
            (
                "alertmanager",
                "ExecStart=alertmanager --cluster.probe-interval=2s",
                "node.gossip_nodes=5",
                format!(
                    "{heading}Alertmanager's command line:\n--cluster.probe-interval=2s\n\nAlertmanager has no setting for gossip_nodes.\n"
                ),
            ),
            (
                "loki",
                "memberlist:\n  retransmit_factor: 6\n  zone_aware_routing:\n    enabled: true\n",
                "node.gossip_interval=1s",
                format!(
                    "{heading}Loki's configuration file:\nmemberlist:\n  gossip_interval: 1s\n  retransmit_factor: 6\n  zone_aware_routing:\n    enabled: true\n"
                ),
            ),
            (
                "mimir",
                "args:\n - -memberlist.pullpush-interval=1m\n",
                "node.suspicion_mult=8",
                format!(
                    "{heading}Mimir's configuration file:\nmemberlist:\n  pull_push_interval: 60s\n\nMimir has no setting for suspicion_mult.\n"
                ),
            ),
            (
                "weaviate",
                "CLUSTER_ADVERTISE_ADDR=10.0.0.1\nMEMBERLIST_FAST_FAILURE_DETECTION=false\n",
                "node.retransmit_mult=4",
                format!("{heading}Weaviate's environment:\nCLUSTER_ADVERTISE_ADDR=ADDRESS\n"),
            ),
            (
                "metallb",
                "args:\n - --ml-wan-config\n",
                "node.retransmit_mult=4",
                format!("{heading}MetalLB's command line:\n--ml-wan-config=true\n"),
            ),
        ] {
            assert_eq!(printed(product, text, &[more]), expected, "{product}");
        }
    }

    /// `memberlistFileConfig` in MetalLB's `speakerlist.go` has 19 fields, and MetalLB refuses a file that lacks one.
    #[test]
    fn a_file_of_metallb_has_all_keys() {
        let text = printed("metallb", "{\"SuspicionMult\": 6, \"ProbeInterval\": \"2s\"}", &[]);
        let file = text.split_once(":\n").expect("lines follow").1;
        let file: Map<String, Json> = serde_json::from_str(file).expect("a JSON file");
        assert_eq!(file.len(), 19);
        assert_eq!(
            [&file["SuspicionMult"], &file["ProbeInterval"], &file["GossipInterval"]],
            ["6", "\"2s\"", "\"200ms\""]
                .map(|value| serde_json::from_str::<Json>(value).expect("a value"))
                .each_ref()
        );
    }

    /// The settings of memberlist's `DefaultWANConfig` in the pool of one data centre, which has other defaults.
    #[test]
    fn printed_lines_have_the_same_effect_as_the_settings() {
        let printed = printed("consul", "", &["node.preset=wan"]);
        let lines =
            printed.split("file:\n").nth(1).and_then(|rest| rest.split("\n\n").next()).expect("lines");
        let again = scenario("consul", lines, &[]).expect("valid lines").node.read::<MemberlistSettings>();
        let wan = scenario("nomad", "", &[]).expect("valid").node.read::<MemberlistSettings>();
        assert_eq!((again.gossip_nodes, again.probe_interval), (wan.gossip_nodes, wan.probe_interval));
        assert!(
            printed.ends_with("Consul has no setting for gossip_to_the_dead_time, push_pull_interval.\n"),
            "{printed}"
        );
    }
}
