//! Tests of the scenario files in `presets/`.

use std::{fs, path::Path};

use rumormill_node::NodeSettings;
use rumormill_scenario::{Case, Protocols, RUMORMILL, ScenarioBuilder, presets};

fn directory() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../core/scenario/presets"))
}

fn builder() -> ScenarioBuilder {
    let mut protocols = Protocols::default();
    protocols.add::<NodeSettings>(RUMORMILL);
    ScenarioBuilder::new(protocols)
}

fn scenario(name: &str) -> Case {
    let text = fs::read_to_string(directory().join(name).with_extension("toml")).expect("the file exists");
    assert!(text.starts_with("# "), "{name} must start with a description");
    assert!(text.contains("\n# Backends: "), "{name} must list its backends");
    let mut builder = builder();
    builder.overlay(&text).unwrap_or_else(|error| panic!("{name}: {error}"));
    builder.finish().unwrap_or_else(|error| panic!("{name}: {error}"))
}

#[test]
fn each_file_is_a_valid_preset() {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory()).expect("the directory exists") {
        let path = entry.expect("the directory is readable").path();
        // Skip subdirectories, which hold papers, topologies and workloads rather than presets.
        if path.is_file() {
            files.push(
                path.file_stem()
                    .expect("the file has a name")
                    .to_str()
                    .expect("file names are UTF-8")
                    .to_owned(),
            );
        }
    }
    files.sort();

    let mut names: Vec<_> = presets().collect();
    names.sort_unstable();
    assert_eq!(files, names);

    for name in names {
        let scenario = scenario(name);
        assert_eq!(scenario.name, name);
        let mut again = builder();
        again.overlay(&scenario.to_toml()).expect("scenarios round-trip");
        assert_eq!(again.finish(), Ok(scenario));
    }
}

#[test]
fn restart_preset_does_not_restart_the_seed_node() {
    let scenario = scenario("restart");
    let [restart] = &scenario.plan().faults[..] else { panic!("one fault") };
    assert_eq!((restart.nodes.len(), restart.nodes[0].0 > 0), (50, true));
}

#[test]
fn a_rolling_restart_restarts_each_node_once() {
    let faults = scenario("rolling-restart").plan().faults.clone();
    let mut nodes: Vec<u32> = faults.iter().flat_map(|fault| &fault.nodes).map(|node| node.0).collect();
    nodes.sort_unstable();
    assert_eq!(nodes, (0..50).collect::<Vec<_>>());
}

/// This models a pod in a crash loop.
#[test]
fn recurring_restart_always_targets_the_same_node() {
    let mut builder = builder();
    let fault = r#"{at = "5s", kind = "restart", nodes = 1, for = "2s", every = "20s", repeat_for = "120s"}"#;
    for setting in [&format!("fault=[{fault}]"), "phases.measure=130s"] {
        builder.set(setting).expect("a valid setting");
    }
    let faults = builder.finish().expect("a valid scenario").plan().faults.clone();
    assert_eq!(faults.len(), 6, "every 20 s for 120 s");
    assert!(faults.iter().all(|fault| fault.nodes == faults[0].nodes));
    assert!(faults.windows(2).all(|pair| (pair[1].at - pair[0].at).as_secs() == 20));
}
