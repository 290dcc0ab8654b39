//! Tests for workload sizes, rates, writers and values files.

use std::time::Duration;

use expect_test::expect;
use rumormill_protocol::Error;

use crate::{Case, ScenarioBuilder, ValueFile, Values, testing};

fn builder(preset: &str, settings: &[&str]) -> Result<ScenarioBuilder, Error> {
    let mut builder = testing::preset(preset);
    for setting in settings {
        builder.set(setting)?;
    }
    Ok(builder)
}

fn scenario(preset: &str, settings: &[&str]) -> Case {
    builder(preset, settings).and_then(ScenarioBuilder::finish).expect("a valid scenario")
}

fn problem(settings: &[&str]) -> String {
    builder("idle", settings).and_then(ScenarioBuilder::finish).expect_err("not valid").to_string()
}

/// A file with values of 100 and 300 bytes.
fn file(digit: &str) -> ValueFile {
    ValueFile::new(digit.repeat(64), vec![[b'x'; 100].into(), [b'y'; 300].into()]).expect("a valid file")
}

#[test]
fn value_bytes_and_write_bytes_default_to_each_other() {
    for (preset, settings, expected) in [
        ("idle", &["cluster.value_bytes=1KB"][..], [1_000, 1_000]),
        ("idle", &["workload.write_bytes=1KiB"], [1_024, 1_024]),
        ("writes", &[], [1_024, 1_024]),
        ("writes", &["cluster.value_bytes=1kb"], [1_000, 1_000]),
        ("idle", &["workload.name=services", "cluster.value_bytes=50"], [50, 50]),
        ("writes", &["cluster.value_bytes=50", "workload.write_bytes=60"], [50, 60]),
    ] {
        let scenario = scenario(preset, settings);
        assert_eq!([scenario.cluster.value_bytes, scenario.workload.write_bytes], expected, "{settings:?}");
    }
}

#[test]
fn the_state_size_sets_the_key_count() {
    let keys = |settings| scenario("idle", settings).cluster.keys_per_node;
    assert_eq!(keys(&["cluster.state_bytes=10kB"]), 78);
    assert_eq!(keys(&["cluster.state_bytes=10kB", "cluster.value_bytes=1kB"]), 10);
    assert_eq!(keys(&["cluster.state_bytes=10kB", "cluster.keys_per_node=3"]), 3);
    assert_eq!(keys(&["workload.name=heartbeats", "cluster.state_bytes=832"]), 10);

    expect![[r#"
        `cluster.state_bytes` is 10000000, which requires 78125 values of 128 B per node (the maximum is 65536)
        hint: lower it, or use larger values"#]]
    .assert_eq(&problem(&["cluster.state_bytes=10MB"]));
    expect![[r#"
        `cluster.state_bytes` is 10, which is too small for one value of 128 B
        hint: raise it, or use smaller values"#]]
    .assert_eq(&problem(&["cluster.state_bytes=10"]));
}

#[test]
fn rates_accept_per_node_and_time_suffixes() {
    for (rate, writers, expected) in [
        ("0.5/node", "100%", 50.0),
        ("3/min/node", "20", 1.0),
        ("1/node/2s", "10%", 5.0),
        ("120/minute", "1", 2.0),
        ("1k/s", "1", 1e3),
    ] {
        let settings = [format!("workload.writes_per_second={rate}"), format!("workload.writers={writers}")];
        assert_eq!(
            scenario("idle", &[&settings[0], &settings[1]]).workload.writes_per_second,
            expected,
            "{rate}"
        );
    }

    for rate in ["1/0s", "0/0s", "1/node/node", "1/s/s", "-1/node", "1/", "2000/node"] {
        let message = problem(&[&format!("workload.writes_per_second={rate}")]);
        assert!(message.contains("`workload.writes_per_second`"), "{message}");
        assert!(message.contains(rate), "{message}");
    }
}

#[test]
fn a_named_workload_replaces_an_earlier_one() {
    for name in ["services", "heartbeats", "config", "blocks"] {
        let setting = format!("workload.name={name}");
        let alone = scenario("idle", &[&setting]);
        assert_eq!(scenario("idle", &["workload.name=config", "workload.name=heartbeats", &setting]), alone);
        assert_eq!(alone.cluster.age, Duration::from_secs(86_400));

        let mut reloaded = testing::builder();
        reloaded.overlay(&alone.to_toml()).expect("printed by to_toml");
        assert_eq!(reloaded.finish().expect("the same scenario").to_toml(), alone.to_toml());
    }
}

#[test]
fn a_printed_matrix_derives_its_sizes_and_rates_in_each_point() {
    let settings = [
        "cluster.state_bytes=4kB",
        "workload.writes_per_second=0.5/node",
        "matrix.nodes=[10, 20]",
        "matrix.value_bytes=[100, 1000]",
    ];
    let facts = |builder: ScenarioBuilder| {
        let points = builder.into_matrix(|_| Ok(())).expect("a matrix").cases.into_iter();
        Vec::from_iter(points.map(|point| {
            (point.cluster.keys_per_node, point.workload.write_bytes, point.workload.writes_per_second)
        }))
    };

    let original = builder("writes", &settings).expect("valid settings");
    let mut printed = testing::builder();
    printed
        .overlay(&original.clone().into_matrix(|_| Ok(())).expect("a matrix").to_toml())
        .expect("printed by to_toml");

    let expected = [(40, 100, 5.0), (4, 1_000, 5.0), (40, 100, 10.0), (4, 1_000, 10.0)];
    assert_eq!([facts(original), facts(printed)], [expected; 2]);
}

#[test]
fn a_scenario_has_the_hash_of_a_file_and_needs_the_same_file() {
    let mut first = builder("writes", &["cluster.state_bytes=1kB"]).expect("valid settings");
    first.set_values(file("a")).expect("the first file");
    let first = first.finish().expect("a valid scenario");
    assert_eq!((first.cluster.keys_per_node, first.longest_write()), (5, Some(("workload.values", 300))));

    let text = first.to_toml();
    assert!(text.contains(&"a".repeat(64)), "{text}");
    assert!(!text.contains("xxx"), "{text}");

    let mut reloaded = testing::builder();
    reloaded.overlay(&text).expect("printed by to_toml");
    assert!(reloaded.values().require_content().is_err());
    assert!(reloaded.set_values(file("b")).is_err());
    reloaded.set_values(file("a")).expect("the same file");
    assert_eq!(
        reloaded.clone().finish().expect("the same scenario").workload.values,
        Values::File(file("a"))
    );

    reloaded.set("cluster.value_bytes=200").expect("a valid size");
    assert!(reloaded.finish().is_err());

    expect![[r#"
        invalid value "/etc/passwd" for `workload.values`
        hint: expected "random" or "json" (use `--values` to read a file)"#]]
    .assert_eq(&problem(&["workload.values=/etc/passwd"]));
}

#[test]
fn random_crashes_spare_the_only_writer() {
    for seed in 0..20 {
        let settings = ["cluster.nodes=5", "workload.writers=1", "fault.nodes=3", &format!("seed={seed}")];
        let scenario = scenario("crash", &settings);
        assert!(!scenario.plan().faults[0].nodes.contains(&scenario.writers()[0]));
    }

    expect![[r#"
        `workload.writers` is 101, but there are only 100 nodes
        hint: lower it, or raise `cluster.nodes`"#]]
    .assert_eq(&problem(&["workload.writers=101"]));
}

#[test]
fn all_keys_that_a_node_writes_count_toward_its_limit() {
    for (setting, keys_max) in
        [("seed=1", 65_536), ("cluster.constant_bytes=1", 65_535), ("workload.hot_keys=36", 65_500)]
    {
        for keys in [keys_max, keys_max + 1] {
            let mut builder = testing::builder();
            let applied = builder.overlay(&format!("{setting}\ncluster.keys_per_node={keys}"));
            assert_eq!(applied.is_ok() && builder.finish().is_ok(), keys == keys_max, "{setting}: {keys}");
        }
    }
}
