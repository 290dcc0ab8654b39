//! Writes at fixed times (`[[write]]`).

use rumormill_protocol::SubjectKind;
use rumormill_results::{Run, Statistic, metric};

use crate::simulated::{registry, simulate};

fn measure(text: &str) -> Run {
    let mut builder = registry().builder();
    builder.apply_preset("idle").expect("a preset");
    builder.overlay(text).expect("valid keys");
    builder.set("on=sim").expect("a backend");
    simulate(builder)
}

/// Sending three 8 KiB values to 8 peers is 1.57 Mbit, which takes 0.79 s at 2 Mbit/s.
#[test]
fn a_writer_sends_all_its_values_over_one_uplink() {
    let variant = measure(
        r#"
        protocol = "all-to-all"
        write = [{ at = "0s", node = 7, count = 3, bytes = 8192 }]
        cluster = { nodes = 9 }
        network = { rate = "2mbit", latency = "50ms" }
        "#,
    );

    let slowest_us = variant.metrics.micros(metric::CONVERGENCE.at(Statistic::Max));
    assert_eq!((variant.metrics.count(metric::WRITES), variant.metrics.count(metric::UNDELIVERED)), (3, 0));
    assert!((786_000..975_000).contains(&slowest_us), "{slowest_us}");
}

#[test]
fn all_protocols_spread_the_writes_of_one_node() {
    for protocol in registry().names(SubjectKind::Linked) {
        let variant = measure(&format!(
            r#"
            protocol = "{protocol}"
            write = [{{ at = "1s", node = 3, count = 12, bytes = 200 }}]
            cluster = {{ nodes = 8, keys_per_node = 2 }}
            "#
        ));
        assert_eq!(
            (variant.metrics.count(metric::WRITES), variant.metrics.count(metric::UNDELIVERED)),
            (12, 0),
            "{protocol}"
        );
    }
}

/// When a partition heals, nodes send their backlog in one burst.
#[test]
#[ignore = "slow: transfers a large state"]
fn catch_up_traffic_is_excluded_from_fault_free_bandwidth() {
    let write: String = (0..120).map(|second| format!("{{ at = \"{second}s\" }},")).collect();
    let common = format!(
        r#"
        protocol = "all-to-all"
        write = [{write}]
        cluster = {{ nodes = 40 }}
        network = {{ latency = "50ms" }}
        workload = {{ write_bytes = 2000 }}
        phases = {{ warm_up = "20s", measure = "2m" }}
        "#
    );

    let baseline = measure(&common).metrics.or_zero(metric::BANDWIDTH);
    let partition = r#"fault = [{ kind = "partition", nodes = "40%", at = "10s", for = "30s" }]"#;
    let bandwidth = measure(&format!("{partition}\n{common}"));
    let rate = bandwidth.metrics.number(metric::BANDWIDTH_FAULT_FREE).expect("most of the run is fault-free");
    assert!((rate / baseline - 1.0).abs() < 0.15, "{rate} instead of {baseline}");
}
