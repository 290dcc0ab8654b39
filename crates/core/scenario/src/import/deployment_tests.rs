//! Tests with files as people deploy them.

use rumormill_models::MemberlistSettings;
use serde_json::Value as Json;

use super::{
    tests::{printed, protocols, scenario},
    *,
};

pub(super) struct Outcome {
    product: &'static str,
    /// The settings that differ from the product's defaults, such as `gossip_nodes=4 rejoin_interval=60s`.
    pub(super) settings: String,
    pub(super) report: String,
}

/// Reads files, each with its name and text. A name with a slash is in a directory.
pub(super) fn read_all(protocol: &str, files: &[(&str, &str)]) -> Result<Outcome, String> {
    let mut builder = ScenarioBuilder::new(protocols());
    if !protocol.is_empty() {
        builder.set(&format!("protocol={protocol}")).expect("a protocol");
    }
    let file = |&(name, text): &(&str, &str)| ConfigFile {
        name: name.to_owned(),
        text: text.to_owned(),
        is_in_directory: name.contains('/'),
    };
    let imported = apply(&mut builder, &files.iter().map(file).collect::<Vec<_>>())
        .map_err(|error| error.to_string())?;
    let node = builder.finish().expect("a valid scenario").node;
    let product = imported.product.name;
    let changes =
        protocols().find(product).and_then(|protocol| protocol.changes(&node)).expect("valid defaults");
    let settings: Vec<_> = changes.iter().map(|(name, value)| format!("{name}={}", shown(*value))).collect();
    Ok(Outcome { product, settings: settings.join(" "), report: imported.to_string() })
}

pub(super) fn read(protocol: &str, name: &str, text: &str) -> Outcome {
    read_all(protocol, &[(name, text)]).unwrap_or_else(|error| panic!("{text}\n{error}"))
}

/// Checks files without warnings. Each has its product, name and text, the expected settings, and a part of the report.
pub(super) fn assert_taken(cases: &[(&str, &str, &str, &str, &str)]) {
    for (protocol, name, text, expected, remark) in cases {
        let Outcome { settings, report, .. } = read(protocol, name, text);
        assert_eq!(settings, *expected, "{text}\n{report}");
        // Few of these files have the variables with which Weaviate joins again.
        let has_warning = report.replace("Warning: Weaviate joins again", "").contains("Warning");
        assert!(report.contains(remark) && !has_warning, "{text}\n{report}");
    }
}

#[test]
fn helm_values_and_config_maps_give_their_settings_with_the_lines() {
    assert_taken(&[
        (
            "loki",
            "v.yaml",
            "loki:\n  extraMemberlistConfig:\n    rejoin_interval: 90s\n",
            "rejoin_interval=90s",
            "line 3",
        ),
        (
            "mimir",
            "v.yaml",
            "mimir:\n  structuredConfig:\n    memberlist: {gossip_nodes: 5}\n",
            "gossip_nodes=5",
            "line 3",
        ),
        (
            "mimir",
            "v.yaml",
            "ingester:\n  extraArgs:\n    memberlist.gossip-nodes: 5\n",
            "gossip_nodes=5",
            "line 3",
        ),
        (
            "consul",
            "v.yaml",
            "client:\n  extraConfig: |\n    {\"gossip_lan\": {\"probe_interval\": \"3s\"}}\n",
            "probe_interval=3s",
            "v.yaml, line 3: gossip_lan.probe_interval = 3s",
        ),
        (
            "consul",
            "v.yaml",
            "global:\n  gossipEncryption:\n    secretName: key\n    autoGenerate: false\n",
            "encrypt=true",
            "line 3",
        ),
        (
            "loki",
            "map.yaml",
            "kind: Service\n---\ndata:\n  loki.yaml: |\n\n    memberlist:\n      gossip_nodes: 5 # more\n",
            "gossip_nodes=5",
            "line 7",
        ),
        (
            "valkey",
            "map.yaml",
            "data:\n  redis.conf: \"port 1\\n# cluster-node-timeout 1\\n\n    cluster-node-timeout 5000\\n\"\n",
            "node_timeout=5s",
            "line 3",
        ),
        (
            "consul",
            "map.json",
            "{\"data\": {\n\"a.hcl\": \"# a\\ngossip_lan {\\n gossip_nodes = 5\\n}\"}}",
            "gossip_nodes=5",
            "line 2",
        ),
        ("alertmanager", "a.yaml", "spec:\n  clusterGossipInterval: 1s\n", "gossip_interval=1s", "line 2"),
        (
            "loki",
            "a.yaml",
            "shared: &g\n  rejoin_interval: 1m\nmemberlist:\n  <<: *g\n  gossip_nodes: 4\n",
            "gossip_nodes=4 rejoin_interval=60s",
            "line 2: memberlist.rejoin_interval = 1m",
        ),
    ]);
}

#[test]
fn options_and_variables_are_found_wherever_users_set_them() {
    let timeout = "node_timeout=5s";
    let nodes = "gossip_nodes=5";
    assert_taken(&[
        (
            "redis",
            "c.yaml",
            "command: redis-server --cluster-enabled yes --cluster-node-timeout 5000",
            timeout,
            "line 1",
        ),
        (
            "redis",
            "c.yaml",
            "command: >\n  sh -c 'redis-server\n  --cluster-node-timeout 5000'\n",
            timeout,
            "line 3",
        ),
        (
            "redis",
            "c.yaml",
            "a:\n  command: [\n    \"--cluster-node-timeout\",\n    \"5000\"\n  ]\n",
            timeout,
            "line 3",
        ),
        ("redis", "c.yaml", "environment:\n- FLAGS=--cluster-node-timeout 5000\n", timeout, "line 2"),
        (
            "redis",
            "Dockerfile",
            "FROM redis:7\nCMD [\"redis-server\", \"--cluster-node-timeout\", \"5000\"]",
            timeout,
            "line 2",
        ),
        ("redis", "start.sh", "echo \"cluster-node-timeout 5000\" >> redis.conf", timeout, "line 1"),
        ("loki", "start", "loki \\\n -memberlist.gossip-nodes=5 -target=all", nodes, "line 2"),
        ("loki", "pod.yaml", "args:\n  - --memberlist.gossip-nodes=5", nodes, "line 2"),
        (
            "consul",
            "c.yml",
            "environment:\n- 'CONFIG={\"gossip_lan\": {\"gossip_nodes\": 5}}'",
            nodes,
            "line 2",
        ),
        (
            "consul",
            "a.service",
            "[Service]\nExecStart=consul agent -hcl 'gossip_lan { gossip_nodes = 5 }'",
            nodes,
            "line 2",
        ),
        ("alertmanager", "default", "ARGS=\"--cluster.probe-interval 2s\"", "probe_interval=2s", "line 1"),
        ("metallb", "pod.yaml", "args:\n- --ml-wan-config\n- --port=7472", "preset=wan", "line 2"),
        ("weaviate", "c.yaml", "environment:\n  CLUSTER_HOSTNAME: 'node1'", "name=node{}", "line 2"),
        ("weaviate", "pod.yaml", "- name: CLUSTER_HOSTNAME\n  value: \"node1\"", "name=node{}", "line 1"),
        (
            "weaviate",
            "pod.yaml",
            "- name: CLUSTER_ADVERTISE_ADDR\n  valueFrom: {a: b}",
            "preset=wan",
            "counts as set",
        ),
        ("weaviate", "a.env", "CLUSTER_HOSTNAME=node1\nCLUSTER_HOSTNAME=node2", "name=node{}", "line 2"),
        ("weaviate", "a.env", "# CLUSTER_HOSTNAME=node1\nMY_CLUSTER_HOSTNAME=a", "", "no gossip settings"),
        ("nomad", "a.env", "NAME=a\nREGION=eu", "", "no gossip settings, so"),
        ("redis", "a.conf", "port 6379", "", "no gossip settings, so"),
        ("loki", "a.yaml", "#memberlist:\n#  gossip_nodes: 5", "", "no gossip settings"),
        (
            "consul",
            "a.hcl",
            "/* gossip_lan {\n gossip_nodes = 5 } */\n// probe_timeout = 1",
            "",
            "no gossip settings",
        ),
    ]);
}

/// The header of each module in `readers` names the source.
#[test]
fn each_product_reads_values_in_its_own_way() {
    let fast = "dead_node_reclaim_time=1s suspicion_mult=1";
    assert_taken(&[
        (
            "weaviate",
            "a.env",
            "CLUSTER_ADVERTISE_ADDR=\nCLUSTER_JOIN=a\n",
            "",
            "line 1: CLUSTER_ADVERTISE_ADDR is empty",
        ),
        ("weaviate", "a.env", "MEMBERLIST_FAST_FAILURE_DETECTION=yes", "", "yes, which means off"),
        ("weaviate", "a.env", "MEMBERLIST_FAST_FAILURE_DETECTION=Enabled", fast, "Enabled"),
        (
            "weaviate",
            "a.env",
            "MEMBERLIST_FAST_FAILURE_DETECTION=1\nFAST_FAILURE_DETECTION=0",
            fast,
            "line 2",
        ),
        (
            "redis",
            "a.conf",
            "Cluster-Node-Timeout 5000\ncluster-slave-no-failover YES\n",
            "node_timeout=5s replica_no_failover=true",
            "line 2: cluster-slave-no-failover = YES",
        ),
        (
            "loki",
            "a.yaml",
            "memberlist:\n  compression_enabled: no\n  rejoin_interval: 0",
            "compress=false",
            "line 3",
        ),
        ("loki", "a.yaml", "memberlist:\n  node_name: \"\"\n  gossip_nodes:\n", "", "line 3"),
        ("tempo", "a.yaml", "memberlist:\n  compression_enabled: On", "compress=true", "line 2"),
        // In Go, a switch takes a value only after `=`.
        ("loki", "start", "loki -memberlist.compression-enabled false", "", "= true"),
        ("loki", "start", "loki -memberlist.compression-enabled=0", "compress=false", "= 0"),
        ("serf", "a.json", "{\"disable_coordinates\": true}", "coordinates=off", "line 1"),
        ("nomad", "start", "nomad agent -region=eu -node a1", "name=a{}.eu", "-region = eu"),
    ]);
    assert_eq!(read("serf", "a.json", "{\"reconnect_interval\": \"0s\"}").settings, "");
    let error = read_all("metallb", &[("start", "speaker --ml-wan-config=maybe")]).err();
    assert_eq!(
        error.as_deref(),
        Some("start: line 1: --ml-wan-config is \"maybe\", but must be true or false")
    );
}

#[test]
fn a_probe_timeout_above_the_interval_is_accepted_with_a_warning() {
    let text = "gossip_lan {\n  probe_timeout = \"2s\"\n}\n";
    assert_eq!(read("consul", "a.hcl", text).settings, "probe_timeout=2s");
    let mut builder = ScenarioBuilder::new(protocols());
    builder.set("protocol=consul").expect("a product");
    builder.set("node.probe_timeout=2s").expect("a valid setting");
    assert!(builder.warnings()[0].starts_with("probe_timeout is 2s, longer than probe_interval of 1s."));
    builder.set("node.probe_interval=4s").expect("a valid setting");
    assert!(builder.warnings().is_empty());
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
        ("alertmanager", "a.sh", "alertmanager --cluster.peer-name=a", "randomize_name=false", "line 1"),
        ("weaviate", "a.env", both, "expected_members=1", "line 2"),
    ]);
    assert!(printed("loki", lifecycler, &[]).ends_with(lifecycler));
    assert!(!read("weaviate", "a.env", both).report.contains("Warning"));
    assert!(read("weaviate", "a.env", "CLUSTER_JOIN=a").report.contains("only with RAFT_BOOTSTRAP_EXPECT"));
}

#[test]
fn variables_come_from_the_files_or_from_their_defaults() {
    let file = ("a.yaml", "memberlist:\n  rejoin_interval: ${REJOIN_INTERVAL:-1m}\n");
    assert_taken(&[("loki", file.0, file.1, "rejoin_interval=60s", "= 1m (no file sets REJOIN_INTERVAL)")]);
    let Outcome { settings, report, .. } =
        read_all("loki", &[file, ("a.env", "REJOIN_INTERVAL=5s")]).expect("valid");
    assert_eq!(settings, "rejoin_interval=5s");
    assert!(!report.contains("Warning"), "{report}");
    let error = read_all("loki", &[("a.yaml", "memberlist:\n  gossip_nodes: ${N}")]).err().expect("no value");
    assert!(error.starts_with("a.yaml: line 2: memberlist.gossip_nodes needs ${N}"), "{error}");
}

#[test]
fn each_name_that_is_not_used_is_reported_with_its_line() {
    for (protocol, name, text, expected) in [
        ("loki", "a.yaml", "memberlist:\nother:\n  gossip_nodes: 5", "line 3: gossip_nodes is in no place"),
        ("loki", "a.yaml", "a:\n  rejoinInterval: 5s", "line 2: rejoinInterval is in no place"),
        (
            "loki",
            "a.yaml",
            "a:\n  zone_aware_routing:\n    enabled: true",
            "line 2: zone_aware_routing is in no",
        ),
        ("loki", "a.yaml", "memberlist:\n  rejoin_intervall: 5s", "did you mean memberlist.rejoin_interval?"),
        (
            "loki",
            "a.yaml",
            "memberlist:\n  probe_interval: 5s",
            "line 2: memberlist.probe_interval is no setting",
        ),
        (
            "loki",
            "start",
            "loki -memberlist.gossip-nodes-max=5",
            "line 1: -memberlist.gossip-nodes-max is no setting",
        ),
        (
            "loki",
            "a.yaml",
            "memberlistConfig: {a: 1}\nextraMemberlistConfig: {gossip_nodes: 5}",
            "has no effect",
        ),
        (
            "loki",
            "a.yaml",
            "config: |\n  {{- if .a }}\n  memberlist:\n    gossip_nodes: 5",
            "line 4: gossip_nodes is in a template",
        ),
        ("loki", "a.yaml", "data:\n  loki.yaml: bWVtYmVybGlzdDoge30K", "line 2: a file in Base64"),
        (
            "redis",
            "a.env",
            "REDIS_CLUSTER_NODE_TIMEOUT=5000",
            "line 1: REDIS_CLUSTER_NODE_TIMEOUT is in no place",
        ),
        ("redis", "a.conf", "port 1\ninclude /etc/more.conf", "line 2: include names another file"),
        (
            "consul",
            "a.hcl",
            "gossip_wan {\n gossip_nodes = 5\n}",
            "line 2: gossip_wan.gossip_nodes applies only with",
        ),
        ("consul", "a.hcl", "probe_interval = \"5s\"", "line 1: probe_interval is in no place"),
        ("metallb", "a.json", "{\"GossipNodes\": 3,\n\"Label\": 1}", "line 2: Label is no setting"),
    ] {
        let Outcome { settings, report, .. } = read(protocol, name, text);
        assert_eq!(settings, "", "{text}");
        assert!(
            report.split_once("Warning").is_some_and(|(_, rest)| rest.contains(expected)),
            "{text}\n{report}"
        );
    }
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
fn options_win_over_files_except_in_metallb() {
    for (protocol, option, file, expected) in [
        ("loki", "-memberlist.gossip-nodes=5", "memberlist:\n  gossip_nodes: 6", "gossip_nodes=5"),
        ("redis", "--cluster-node-timeout 5000", "cluster-node-timeout 6000", "node_timeout=5s"),
        ("metallb", "--ml-wan-config", "{\"GossipNodes\": 5}", "gossip_nodes=5"),
    ] {
        let Outcome { settings, report, .. } = read_all(protocol, &[("a", option), ("b", file)]).expect(file);
        assert_eq!(settings, expected);
        assert!(report.contains("Warning: not used"), "{report}");
    }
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
        let error = read_all(protocol, &[(name, text)]).err().expect(text);
        assert!(error.ends_with("template: render it first, such as with helm template"), "{error}");
    }
    let damaged = read_all("consul", &[("a.hcl", "bind_addr = \"{{ GetPrivateIP }}\"\nports {")]).err();
    assert!(damaged.is_some_and(|error| error.ends_with("add the missing }")));
}

#[test]
fn without_a_protocol_the_settings_show_the_product() {
    for (name, text, expected) in [
        ("a.hcl", "service { name = \"redis\" }", "consul"),
        ("a.json", "{\"node_name\": \"a\", \"ports\": {\"serf_lan\": 1}}", "consul"),
        ("a.json", "{\"profile\": \"wan\"}", "serf"),
        ("a.hcl", "server { encrypt = \"a\" }", "nomad"),
        ("tempo.yaml", "memberlist:\n  gossip_nodes: 5", "tempo"),
        ("a.yaml", "command: redis-server --cluster-node-timeout 5000", "redis"),
        ("a.env", "CLUSTER_ADVERTISE_ADDR=", "weaviate"),
    ] {
        assert_eq!(read("", name, text).product, expected, "{text}");
    }
}

#[test]
fn lines_for_pasting_keep_the_other_values_of_the_user() {
    let text =
        "{\"GossipNodes\": 4, \"DisableTcpPings\": true, \"UDPBufferSize\": 1200, \"TCPTimeout\": \"1m\"}";
    let before = scenario("metallb", text, &[]).expect("a valid file").node;
    let mut after = before.clone();
    after.write(&MemberlistSettings { suspicion_mult: 6, ..before.read() });
    let of_run = printed("metallb", text, &["node.suspicion_mult=6"]);
    for lines in [of_run.split_once(":\n").expect("lines").1, &change(&before, &after, before.product).lines]
    {
        let file: Json = serde_json::from_str(lines).expect("a JSON file");
        let values = ["SuspicionMult", "GossipNodes", "DisableTcpPings", "UDPBufferSize", "TCPTimeout"];
        assert_eq!(values.map(|key| file[key].to_string()), ["6", "4", "true", "1200", "\"1m\""]);
    }
    let text = "gossip_lan {\n  gossip_nodes = 4\n}";
    let before = scenario("consul", text, &[]).expect("a valid file").node;
    let after = scenario("consul", text, &["node.suspicion_mult=6"]).expect("a valid file").node;
    let lines = change(&before, &after, before.product).lines;
    assert_eq!(lines, "gossip_lan {\n  gossip_nodes = 4\n  suspicion_mult = 6\n}\n");
    assert!(printed("consul", text, &["node.gossip_nodes=3"]).contains("gossip_nodes = 3"), "the default");
    let lines = printed("redis", "--cluster-node-timeout 5000", &["node.node_timeout=2s"]);
    assert!(lines.ends_with("command line:\n--cluster-node-timeout 2000\n"), "{lines}");
}

#[test]
fn damaged_deployments_cause_no_panic() {
    let text =
        "a: &a\n  b: |\n    x='--cluster-node-timeout ${A:-$(B)}'\nc: {<<: *a, d: [\"-node\", \"e\\n\"]}\n";
    let redis = protocols().products().find(|product| product.name == "redis").expect("a product");
    for (index, _) in text.char_indices() {
        for other in "{['\"\\$#\n\rä".chars() {
            let damaged = format!("{}{other}{}", &text[..index], &text[index + 1..]);
            let file = ConfigFile { name: "a".to_owned(), text: damaged, is_in_directory: false };
            let _ = Findings::new(redis, &[file]);
        }
    }
}

#[test]
fn cassandra_has_keys_in_its_file_and_java_properties() {
    let file =
        "cluster_name: 'Shop'\nnum_tokens: 256\n# phi_convict_threshold: 8\nphi_convict_threshold: 12\n";
    let resource = "kind: K8ssandraCluster\nspec:\n  cassandra:\n    config:\n      cassandraYaml:\n        phi_convict_threshold: 9.5\n";
    assert_taken(&[
        ("", "cassandra.yaml", file, "phi_convict_threshold=12.0 num_tokens=256", "line 4"),
        ("cassandra", "cluster.yaml", resource, "phi_convict_threshold=9.5", "line 6"),
        (
            "",
            "jvm-server.options",
            "-ea\n-Dcassandra.max_local_pause_in_ms=8000\n",
            "max_local_pause=8s",
            "line 2",
        ),
        (
            "cassandra",
            "cassandra-env.sh",
            "JVM_OPTS=\"$JVM_OPTS -Dcassandra.fd_max_interval_ms=3000\"\n",
            "fd_max_interval=3s",
            "line 1",
        ),
    ]);
    // Cassandra does not start with a threshold above 16.
    assert!(read_all("cassandra", &[("cassandra.yaml", "phi_convict_threshold: 20\n")]).is_err());
}
