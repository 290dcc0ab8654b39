//! Tests with files and scenarios that `--config` refuses.

use rumormill_config::{ConfigError, RefusedKind};
use rumormill_scenario::ScenarioBuilder;

use crate::support::{apply, error, protocols, read};

#[test]
fn each_other_kind_of_file_is_refused_for_each_format() {
    let flag = "-memberlist.gossip-nodes=5";
    let manifest = format!("apiVersion: v1\nkind: Pod\nmetadata:\n  annotations: {{note: {flag}}}");
    let compose = format!("services:\n  loki:\n    image: grafana/loki\n    command: {flag}");
    let job = "variable \"a\" { type = list(string) }\njob \"loki\" {\n}";
    for (name, text, expected) in [
        ("start.sh", format!("loki {flag}").as_str(), RefusedKind::Script),
        ("start", &format!("#!/bin/sh\nloki {flag}"), RefusedKind::Script),
        ("start", "A=1\necho \"cluster-node-timeout 5000\" >> redis.conf", RefusedKind::NotPlain(2)),
        ("start", "echo memberlist: {gossip_nodes: 5}", RefusedKind::NotPlain(1)),
        ("loki.service", &format!("[Service]\nExecStart=loki {flag}"), RefusedKind::NotPlain(1)),
        ("Dockerfile.prod", &format!("FROM loki\nCMD [\"{flag}\"]"), RefusedKind::Dockerfile),
        ("image", &format!("FROM loki\nENV ARGS={flag}"), RefusedKind::NotPlain(1)),
        ("a.yaml", &manifest, RefusedKind::Manifest),
        ("a.yaml", &format!("---\n# empty\n---\n{manifest}\n---\n{manifest}"), RefusedKind::Manifest),
        ("a.json", "{\"kind\": \"ConfigMap\", \"data\": {}}", RefusedKind::Manifest),
        ("a.yaml", "spec:\n  clusterGossipInterval: 1s", RefusedKind::Manifest),
        ("a.yml", &compose, RefusedKind::Compose),
        ("a.hcl", job, RefusedKind::NomadJob),
        ("a.nomad", job, RefusedKind::NomadJob),
        ("a.json", "{\"Job\": {\"ID\": \"loki\"}}", RefusedKind::NomadJob),
        ("a.yaml", &format!("- shell: loki {flag}"), RefusedKind::Other),
        ("a.yaml", "a: 1\n---\nb: 2", RefusedKind::Other),
    ] {
        for product in ["loki", "consul", "serf", "redis"] {
            let error = error(product, name, text);
            assert!(
                matches!(error, ConfigError::Refused { kind, .. } if kind == expected),
                "{product}: {text}\n{error}"
            );
        }
    }
}

#[test]
fn the_refusal_says_what_to_extract() {
    assert_eq!(
        error("loki", "a.yaml", "apiVersion: v1\nkind: ConfigMap").to_string(),
        "a.yaml is a Kubernetes manifest, which rumormill does not read: extract the configuration file of Loki \
         from its ConfigMap, or write the flags and variables of Loki into a plain file, one on each line"
    );
}

#[test]
fn similar_keys_in_own_files_and_helm_values_are_accepted() {
    let services = r#"{"services": [{"name": "a", "check": {"args": ["ping", "-node", "b"]}}]}"#;
    assert_eq!(read("consul", "a.json", services).settings, "");
    assert_eq!(
        read("loki", "a.yaml", "kind: StatefulSet\nmemberlist: {gossip_nodes: 5}").settings,
        "gossip_nodes=5"
    );
}

#[test]
fn the_scenario_must_name_a_product_with_settings() {
    let text = "gossip_lan { gossip_nodes = 5 }";
    let without = apply(ScenarioBuilder::new(protocols()), &[("consul.hcl", text)], &[]).err();
    assert!(matches!(without, Some(ConfigError::NoProtocol { .. })), "{without:?}");
    assert!(matches!(error("foca", "consul.hcl", text), ConfigError::NoProduct { .. }));
    assert_eq!(error("swarm", "consul.hcl", text), ConfigError::NoSettings("Docker Swarm"));
}
