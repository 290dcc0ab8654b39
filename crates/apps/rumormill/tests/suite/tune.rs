//! `tune` finds settings that keep the limits, and says when there are none.

use std::{fs, path::Path, process::Output};

use crate::support::{self, share_machine};

/// A small cluster in which nodes stop and packets are lost.
const SCENARIO: &str = r#"
protocol = "consul"
[cluster]
nodes = 6
[node]
probe_interval = "2s"
suspicion_mult = 6
[[zones]]
name = "a"
nodes = "50%"
[[zones]]
name = "b"
nodes = "50%"
[network]
loss = 0.01
[[network.between]]
zones = ["a", "b"]
latency = "5ms"
loss = 0.02
[[fault]]
at = "0s"
kind = "pause"
nodes = "100%"
for = "2s"
every = "10m"
during = "1h"
"#;

/// A short cut. Afterwards, some nodes declare others dead that were never down.
const INCIDENT: &str = r#"
protocol = "consul"
cluster.nodes = 30
phases = { measure = "1m", cool_down = "3m" }
fault = [{ at = "10s", kind = "partition", nodes = 3, for = "6s" }]
"#;

fn rumormill(home: &Path, arguments: &str) -> Output {
    fs::write(home.join("monday.toml"), SCENARIO).expect("writable");
    fs::write(home.join("incident.toml"), INCIDENT).expect("writable");
    let _machine = share_machine();
    support::output(home, arguments)
}

fn tune(home: &Path, arguments: &str) -> Output {
    rumormill(home, &format!("tune monday.toml {arguments}"))
}

#[test]
fn a_slow_cluster_gets_faster_settings_with_their_effects() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let output = tune(home.path(), "--detect-within 10s --out found");
    let answer = String::from_utf8_lossy(&output.stdout);
    let progress = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(0), "{answer}{progress}");
    assert!(
        progress.contains("now, the current settings") && progress.contains("breaks --detect-within 10.0 s"),
        "{progress}"
    );
    let changed = answer.lines().find(|line| line.contains('→')).expect("a changed setting");
    assert!(changed.contains(" s detection"), "{answer}");
    assert!(answer.contains("gossip_lan {"), "{answer}");
    assert!(home.path().join("found/report.html").exists());
}

#[test]
fn an_impossible_limit_names_one_that_can_be_kept() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let output = tune(home.path(), "--detect-within 500ms --quiet --out none");
    let answer = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(1), "{answer}");
    let reachable = answer.split("--detect-within ").nth(1).expect("a limit for the detection");
    let reachable = reachable.split('s').next().unwrap_or_default();
    let output = tune(home.path(), &format!("--detect-within {reachable}s --quiet --out found"));
    assert_eq!(output.status.code(), Some(0), "{answer}{}", String::from_utf8_lossy(&output.stdout));
}

#[test]
fn an_incident_gets_a_longer_suspicion_and_one_page_with_both_results() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let output = rumormill(home.path(), "tune incident.toml --detect-within 40s --quiet --out tuned");
    let answer = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(0), "{answer}{}", String::from_utf8_lossy(&output.stderr));
    let mult = answer.split("suspicion_mult = ").nth(1).expect("a setting");
    let mult: usize = mult.split('.').next().unwrap_or_default().parse().expect("a number");
    assert!(mult > 4, "{answer}");
    assert!(answer.starts_with("Change one setting: suspicion_mult = "), "{answer}");

    // The text and the table have the mean of the kept results.
    let mut deaths = Vec::new();
    for entry in fs::read_dir(home.path().join("tuned/now")).expect("results") {
        if let Ok(text) = fs::read(entry.expect("an entry").path().join("result.json")) {
            let result: serde_json::Value = serde_json::from_slice(&text).expect("JSON");
            deaths
                .push(result["variants"][0]["detection"]["deaths_in_reach"]["nodes"].as_f64().unwrap_or(0.0));
        }
    }
    let mean = deaths.iter().sum::<f64>() / deaths.len() as f64;
    let text = answer.split_whitespace().collect::<Vec<_>>().join(" ");
    let (_, rest) = text.split_once(" such cases, ").expect(&text);
    let (shown, _) = rest.split_once(" per case on average").expect(&text);
    assert!((shown.parse::<f64>().expect("a number") - mean).abs() < 0.051, "{mean}: {text}");
    assert!(text.contains(&format!("declared dead per incident {shown} ")), "{text}");

    // 20 other incidents keep the limits.
    let setting = format!("--set node.suspicion_mult={mult} --require false-dead-in-reach<=0");
    let run = format!("run incident.toml --on sim --seed 77 --repetitions 20 {setting} --out others --quiet");
    let broken = String::from_utf8(rumormill(home.path(), &run).stderr).expect("text");
    assert!(broken.lines().count() <= 4, "{broken}");

    let output = rumormill(home.path(), "report tuned/now tuned/proposed --picture page.svg");
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    let page = fs::read_to_string(home.path().join("page.svg")).expect("a page");
    let words = [
        "3 agents were cut off from the others for 6 s".to_owned(),
        format!("suspicion_mult = {mult}"),
        "instead of 4".to_owned(),
        format!(">{shown}<"),
        "gossip_lan {".to_owned(),
        "until all agents know of a dead agent".to_owned(),
        "Restart each agent to apply them.".to_owned(),
    ];
    for words in words {
        assert!(page.contains(&words), "no {words} in {page}");
    }
}

#[test]
fn an_incident_that_no_setting_prevents_names_limits_that_can_be_kept() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let output = rumormill(home.path(), "tune incident.toml --detect-within 9s --quiet --out tuned");
    let answer = String::from_utf8_lossy(&output.stdout).replace('\n', " ");
    assert_eq!(output.status.code(), Some(1), "{answer}");
    let within = answer.split("--detect-within ").nth(1).expect("a limit for the detection");
    let within = within.split([',', '.', ' ']).next().unwrap_or_default();
    let again =
        rumormill(home.path(), &format!("tune incident.toml --detect-within {within} --quiet --out again"));
    assert_eq!(again.status.code(), Some(0), "{answer}{}", String::from_utf8_lossy(&again.stdout));
}

/// Loki has no flag for the suspicion. grafana/dskit#1034 adds one, because a service mesh dropped connections for a minute.
#[test]
fn a_product_without_the_setting_learns_what_its_authors_would_have_to_change() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let mesh = "protocol = \"loki\"\ncluster.nodes = 12\nnode.ring_heartbeat_period = \"0s\"\nphases = { measure = \"2m\", cool_down = \"5m\" }\n\
                fault = [{ at = \"10s\", kind = \"partition\", nodes = 2, for = \"60s\" }]\n";
    fs::write(home.path().join("mesh.toml"), mesh).expect("writable");
    let output = rumormill(home.path(), "tune mesh.toml --detect-within 5m --quiet --out tuned");
    let answer = String::from_utf8_lossy(&output.stdout).replace('\n', " ");
    assert_eq!(output.status.code(), Some(1), "{answer}");
    assert!(answer.contains("The model of Loki leaves out "), "{answer}");
    assert!(answer.contains("No flag of Loki keeps these limits. A suspicion multiplier of "), "{answer}");
    assert!(answer.contains("-memberlist.gossip-nodes=6"), "{answer}");
}

/// A longer `cluster-node-timeout` means fewer pings and a later failover.
#[test]
fn redis_gets_three_timeouts_with_their_price() {
    let home = tempfile::tempdir().expect("a temporary directory");
    fs::write(
        home.path().join("zone.toml"),
        "protocol = \"redis\"\ncluster.nodes = 12\ntopology = \"three-zones\"\nphases = { measure = \"40s\", cool_down = \"2m\" }\n\
         fault = [{ at = \"5s\", kind = \"crash\", nodes = \"zone:a\" }]\n",
    )
    .expect("writable");
    let output = rumormill(home.path(), "tune zone.toml --quiet --out tuned");
    let answer = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(0), "{answer}{}", String::from_utf8_lossy(&output.stderr));
    let page = fs::read_to_string(home.path().join("tuned/report.html")).expect("a page");
    for timeout in [2_000, 5_000, 15_000] {
        assert!(page.contains(&format!("cluster-node-timeout {timeout}")), "{page}");
    }
    let output = rumormill(home.path(), "tune zone.toml --detect-within 1s --quiet --out none");
    assert_eq!(output.status.code(), Some(1), "{}", String::from_utf8_lossy(&output.stdout));
}

#[test]
fn false_deaths_of_an_incident_do_not_count_per_hour() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let asked = "tune incident.toml --detect-within 20s --false-deaths-per-hour 1 --out x";
    let output = rumormill(home.path(), asked);
    let problem = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.code() == Some(2) && problem.contains("use --false-deaths-per-incident"),
        "{problem}"
    );
}

/// Nomad's servers have a fixed detector. The nearest limit is that of its usual settings.
#[test]
fn a_product_without_a_setting_names_the_nearest_limit() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let output =
        rumormill(home.path(), "tune --protocol nomad --nodes 5 --detect-within 30s --quiet --out tuned");
    let answer = String::from_utf8_lossy(&output.stdout).replace('\n', " ");
    assert_eq!(output.status.code(), Some(1), "{answer}");
    let limits = "No setting of Nomad keeps both limits. These limits can be kept: --detect-within ";
    assert!(answer.starts_with(limits), "{answer}");
}

/// Cassandra declares a node dead after 2.3 s for each step of the threshold. So the default of 8 does not survive a pause of 22 s.
#[test]
fn cassandra_gets_the_nearest_threshold_that_keeps_both_limits() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let pause = "protocol = 'cassandra'\ncluster.nodes = 6\nphases = { warm_up = '30s', measure = '40s' }\n\
                 fault = [{ at = '1s', kind = 'pause', nodes = 1, for = '22s' }]\n";
    fs::write(home.path().join("pause.toml"), pause).expect("writable");
    let tune = |limit: &str| {
        let output =
            rumormill(home.path(), &format!("tune pause.toml --detect-within {limit} --quiet --out {limit}"));
        (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned())
    };
    let (code, answer) = tune("40s");
    let has_line =
        (10..=12).any(|threshold| answer.contains(&format!("\nphi_convict_threshold: {threshold}")));
    assert!(code == Some(0) && has_line, "{answer}");
    let (code, answer) = tune("15s");
    assert!(code == Some(1) && answer.starts_with("No whole phi_convict_threshold from 5 to 16"), "{answer}");
}
