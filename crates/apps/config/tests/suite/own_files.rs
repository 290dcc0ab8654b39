//! Tests with the products' own files.

use std::time::Duration;

use rumormill_models::{Coordinates, MemberlistSettings};

use crate::support::{
    Outcome, apply, assert_taken, assert_warned, builder, error, printed, read, read_all, scenario,
};

#[test]
fn the_gossip_settings_of_a_consul_file_apply_and_later_settings_win() {
    let text = "datacenter = \"dc1\"\nencrypt = \"pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s=\"\ndisable_coordinates = true\n\
                    gossip_lan {\n  probe_interval = \"1.5s\"\n  gossip_nodes = 4\n}\ngossip_wan {\n  gossip_nodes = 9\n}\n";
    let read = |settings: &[&str]| {
        scenario("consul", text, settings).expect("a valid scenario").node.read::<MemberlistSettings>()
    };
    let settings = read(&[]);
    assert_eq!((settings.gossip_nodes, settings.probe_interval), (4, Duration::from_millis(1_500)));
    assert!(settings.encrypt && settings.coordinates == Coordinates::Off);
    assert_eq!(read(&["node.gossip_nodes=2"]).gossip_nodes, 2);
    let mut builder = builder("consul");
    builder.set("node.preset=consul-wan").expect("a preset");
    let settings = apply(builder, &[("a.hcl", text)], &[])
        .expect("a valid file")
        .scenario
        .node
        .read::<MemberlistSettings>();
    assert_eq!((settings.gossip_nodes, settings.probe_interval), (9, Duration::from_secs(5)));
}

#[test]
fn serf_and_nomad_have_their_own_keys() {
    let serf = "{\"profile\": \"wan\", \"reconnect_interval\": \"10s\", \"encrypt_key\": \"x\", \"tags\": {\"a\": \"b\"}}";
    let settings = scenario("serf", serf, &[]).expect("a valid file").node.read::<MemberlistSettings>();
    assert_eq!((settings.gossip_nodes, settings.reconnect_interval.as_secs()), (4, 10));
    assert!(settings.encrypt);
    let nomad = "server {\n  enabled = true\n  encrypt = \"x\"\n}\n";
    assert!(scenario("nomad", nomad, &[]).expect("a valid file").node.read::<MemberlistSettings>().encrypt);
}

#[test]
fn a_file_of_redis_has_a_key_on_each_line() {
    let text = "# Cluster\nport 6379\ncluster-node-timeout 5000\ncluster-replica-no-failover yes\n";
    for product in ["valkey", "redis"] {
        assert_taken(&[(product, "a.conf", text, "node_timeout=5s replica_no_failover=true", "line 3")]);
        for text in ["cluster-node-timeout soon", "cluster-node-timeout=5000", "--cluster-node-timeout 5000"]
        {
            assert!(error(product, "a.conf", text).to_string().starts_with("a.conf: line 1: "), "{text}");
        }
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
            "consul",
            "gossip_lan {\n  gossip_nodes = 0\n}",
            "line 2: gossip_lan.gossip_nodes is 0, but must be a whole number from 1 to 64",
        ),
        (
            "consul",
            "gossip_lan {\n  probe_interval = 5\n}",
            "line 2: gossip_lan.probe_interval is 5, but must be a duration",
        ),
        (
            "consul",
            "gossip_lan {\n  probe = 5\n}",
            "line 2: Consul has no setting gossip_lan.probe: remove it, or use one of gossip_nodes,",
        ),
        (
            "consul",
            "disable_coordinates = 3",
            "line 1: disable_coordinates is \"3\", but must be true or false",
        ),
        (
            "consul",
            "node_name = \"my web 1\"",
            "line 1: node_name is \"my web {}\", but must be a text of 1 to 128",
        ),
        ("consul", "encrypt = {}", "line 1: encrypt is a table or list, but must be one value"),
        (
            "loki",
            "memberlist:\n  gossip_nodes: many",
            "line 2: memberlist.gossip_nodes is \"many\", but must be a whole number from 1 to 64",
        ),
    ] {
        let error = scenario(protocol, text, &[]).expect_err(text).to_string();
        assert!(error.starts_with(&format!("f: {expected}")), "{error}");
    }
}

#[test]
fn damaged_files_cause_no_panic() {
    let text = "a \"b\" { c = <<E\nx\nE\n}\n/* d */ gossip_lan = [{ gossip_nodes = 3, probe_interval = \"${1}\\\"s\" }]\n";
    for (index, _) in text.char_indices() {
        let _ = read_all("consul", &[("a.hcl", &text[..index])]);
        for other in "{}[]\"=\\$<#/*\nä".chars() {
            let damaged = format!("{}{other}{}", &text[..index], &text[index + 1..]);
            let _ = read_all("consul", &[("a.hcl", &damaged)]);
        }
    }
}

/// The rules are those of `applyDynamicRingConfigs` in Loki's `config_wrapper.go`.
#[test]
fn ingesters_of_loki_take_the_heartbeat_of_the_common_ring() {
    let common = "common:\n  ring:\n    kvstore: {store: memberlist}\n";
    let with_period = format!("{common}    heartbeat_period: 20s\n");
    let own = "ingester:\n  lifecycler:\n    heartbeat_period: 7s\n";
    let chart = "loki:\n  commonConfig:\n    ring: {instance_addr: 10.0.0.1}\n";
    assert_taken(&[
        (
            "loki",
            "l.yaml",
            common,
            "ring_heartbeat_period=15s",
            "the default of common.ring.heartbeat_period",
        ),
        ("loki", "l.yaml", &with_period, "ring_heartbeat_period=20s", "line 4"),
        ("loki", "l.yaml", &format!("{own}{common}"), "ring_heartbeat_period=7s", "line 3"),
        ("loki", "v.yaml", chart, "ring_heartbeat_period=15s", "line 3"),
    ]);
    assert_warned(&[(
        "loki",
        "l.yaml",
        &format!("{own}{with_period}"),
        "ring_heartbeat_period=7s",
        "gives way",
    )]);
}

#[test]
fn the_tokens_of_cassandra_come_from_the_variable_then_the_file_and_are_one_without_both() {
    let seeds = "seed_provider:\n  - parameters:\n      - seeds: a\n";
    let variable = "CASSANDRA_NUM_TOKENS=128\n";
    assert_taken(&[
        ("cassandra", "a.env", variable, "num_tokens=128", "line 1"),
        ("cassandra", "cassandra.yaml", seeds, "num_tokens=1", "the default of num_tokens"),
        ("cassandra", "excerpt.yaml", "phi_convict_threshold: 9\n", "phi_convict_threshold=9.0", "line 1"),
    ]);
    let settings = |files: &[(&str, &str)]| read_all("cassandra", files).expect("valid files").settings;
    let own = ("conf/cassandra.yaml", "num_tokens: 256\n");
    assert_eq!(settings(&[("a.env", variable), own]), "num_tokens=128");
    assert_eq!(settings(&[own, ("conf/cassandra_latest.yaml", "num_tokens: 4\n")]), "num_tokens=256");
}

#[test]
fn files_set_the_ring_the_names_and_the_joins_of_products() {
    let lifecycler = "ingester:\n  lifecycler:\n    heartbeat_period: 15s\n    num_tokens: 512\n";
    let ring = "ring_heartbeat_period=15s ring_tokens=512";
    let both = "CLUSTER_JOIN=a\nRAFT_BOOTSTRAP_EXPECT=1\n";
    assert_taken(&[
        ("loki", "a.yaml", lifecycler, ring, "line 4"),
        (
            "mimir",
            "a.yaml",
            "ingester:\n  ring:\n    heartbeat_period: 2m",
            "ring_heartbeat_period=120s",
            "line 3",
        ),
        ("loki", "a.yaml", "memberlist:\n  randomize_node_name: false", "randomize_name=false", "line 2"),
        ("alertmanager", "flags", "--cluster.peer-name=a", "randomize_name=false", "line 1"),
        ("weaviate", "a.env", both, "expected_members=1", "line 2"),
    ]);
    assert!(printed("loki", lifecycler, &[]).ends_with(lifecycler));
    assert!(!read("weaviate", "a.env", both).report.contains("Warning"));
    assert!(read("weaviate", "a.env", "CLUSTER_JOIN=a").report.contains("only with RAFT_BOOTSTRAP_EXPECT"));
}

#[test]
fn the_report_lists_all_outcomes_and_no_secret() {
    let directory = [
        ("d/a.hcl", "encrypt = \"secret\"\nreconnect_timeout = \"8h\"\ngossip_lan {\n  gossip_nodes = 4\n}"),
        ("d/b.json", "{\"gossip_lan\": [{\"gossip_nodes\": 5}]}"),
        ("d/c.hcl.old", "gossip_lan {\n  gossip_nodes = 6\n}"),
    ];
    let Outcome { settings, report, .. } = read_all("consul", &directory).expect("valid files");
    assert_eq!(settings, "gossip_nodes=5 encrypt=true");
    assert_eq!(
        report,
        "Settings of Consul from --config:\n  d/a.hcl, line 1: encrypt is set\n  d/b.json, line 1: gossip_lan.gossip_nodes = 5\n\
         Not part of the simulation:\n  d/a.hcl, line 2: reconnect_timeout\n\
         Warning: not used:\n  d/a.hcl, line 4: gossip_lan.gossip_nodes gives way to line 1 of d/b.json\n  \
         d/c.hcl.old, line 2: gossip_nodes is in a file that does not count in a directory\n"
    );
}

#[test]
fn a_template_gets_the_advice_to_render_it() {
    for (protocol, name, text) in [
        ("consul", "a.hcl.j2", "{% if a %}\nserver = true\n{% endif %}"),
        ("consul", "a.hcl", "gossip_lan {\n  probe_interval = \"{{ interval }}\"\n}"),
        ("consul", "a.hcl", "gossip_lan {\n  gossip_nodes = {{ nodes }}\n}"),
        ("consul", "a.json.tpl", "{\"bootstrap_expect\": ${servers}}"),
        ("loki", "a.yaml", "{{- if .Values.a }}\nkind: ConfigMap\n{{- end }}"),
        ("loki", "a.yaml", "memberlist:\n  gossip_nodes: {{ nodes }}"),
        ("loki", "a.yaml", "memberlist:\n  {{ toYaml .Values.memberlist }}"),
        ("redis", "a.conf", "{% if a %}\ncluster-node-timeout 5000\n{% endif %}"),
        ("redis", "a.conf.erb", "cluster-node-timeout <%= @timeout %>"),
    ] {
        let error = error(protocol, name, text).to_string();
        assert!(error.ends_with("template: render it first"), "{error}");
    }
    let damaged = read_all("consul", &[("a.hcl", "bind_addr = \"{{ GetPrivateIP }}\"\nports {")]).err();
    assert!(damaged.is_some_and(|error| error.to_string().ends_with("add the missing }")));
}

#[test]
fn cassandra_has_keys_in_its_file_and_java_properties() {
    let file =
        "cluster_name: 'Shop'\nnum_tokens: 256\n# phi_convict_threshold: 8\nphi_convict_threshold: 12\n";
    let options =
        "-ea\n-XX:+UseG1GC\n--add-exports java.base/a=ALL\n-Dcassandra.max_local_pause_in_ms=8000\n";
    assert_taken(&[
        ("cassandra", "cassandra.yaml", file, "phi_convict_threshold=12.0 num_tokens=256", "line 4"),
        ("cassandra", "jvm-server.options", options, "max_local_pause=8s", "line 4"),
    ]);
    // Cassandra does not start with a threshold above 16.
    assert!(read_all("cassandra", &[("cassandra.yaml", "phi_convict_threshold: 20\n")]).is_err());
    let script = ("conf/cassandra-env.sh", "JVM_OPTS=\"$JVM_OPTS -Dcassandra.fd_max_interval_ms=3000\"");
    let outcome = read_all("cassandra", &[("conf/cassandra.yaml", ""), script]).expect("a valid directory");
    assert_eq!(outcome.settings, "");
    assert!(
        outcome
            .report
            .contains("cassandra-env.sh, line 1: fd_max_interval_ms is in a file that does not count")
    );
}
