//! Tests `fidelity = "auto"`.

use std::fs;

use rumormill_results::{Run, metric};
use rumormill_scenario::Fidelity;

use crate::{
    common::{Json, Warnings},
    measured::Measured,
    support::{command, measure, normalized_stdout, output, results, run_directories},
};

const SMALL: &str = "run --on sim --preset writes --nodes 5 --duration 3s --repetitions 1";

fn fidelities(variants: &[Run]) -> Vec<&str> {
    variants.iter().map(|variant| variant.conditions.fidelity.as_deref().expect("a fidelity")).collect()
}

#[test]
#[ignore = "slow: runs real nodes on several networks"]
fn the_default_agrees_with_stepped_nodes_on_difficult_networks() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for options in [
        "--workload blocks --topology aws-6 --duration 10s",
        "--rate 200 --set network.loss=1% --set network.latency=40ms --duration 5s",
        "--rate 2 --set fault=[{at='1s',kind='partition',nodes=1,for='30s'}] --duration 35s",
    ] {
        let compare = "compare --on sim,local --nodes 10 --repetitions 1 --set phases.crash_round=false";
        let both = measure(dir.path(), &format!("{compare} {options}"));
        assert_eq!(both[0].conditions.fidelity.as_deref(), Some("quic"), "{options}");

        for (metric, tolerance) in [(metric::BANDWIDTH, 0.1), (metric::CONVERGENCE, 0.2)] {
            let [simulated, real] = [0, 1].map(|index| both[index].number(metric));
            assert!(
                (simulated / real - 1.0).abs() < tolerance,
                "{options}: {metric}: {simulated} vs. {real}"
            );
        }
    }
}

#[test]
fn a_sweep_chooses_one_fidelity_and_saves_it() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    let sweep = format!("{SMALL} --set network.latency=1ms,40ms --quiet --out out");
    let text = normalized_stdout(&mut command(dir, &sweep), 0);
    assert!(text.contains("quic fidelity"), "{text}");
    assert_eq!(fidelities(&results(&dir.join("out"))), ["quic", "quic"]);
    assert_eq!(fidelities(&measure(dir, "run out/scenario.toml")), ["quic", "quic"]);

    let saved = fs::read_to_string(run_directories(&dir.join("out"))[0].join("scenario.toml"));
    assert!(saved.expect("it is saved").contains("fidelity = \"quic\""));
}

#[test]
fn a_large_cluster_only_warns_if_it_needs_packets_and_cannot_afford_them() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (options, fidelity, warns) in [
        ("--latency 40ms", "message", false),
        ("--set network.rate=10mbit", "quic", false),
        ("--set network.rate=10mbit --protocol memberlist", "message", false),
        ("--latency 40ms --sync full --state-size 100kB --value-size 10kB", "message", true),
    ] {
        let runs =
            measure(dir.path(), &format!("run --on sim --preset idle --nodes 201 --duration 1s {options}"));
        assert_eq!(
            (fidelities(&runs)[0], runs[0].warns("no-congestion-control")),
            (fidelity, warns),
            "{options}"
        );
    }
}

#[test]
fn diff_requires_the_same_fidelity_only_for_the_same_protocol() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let run = |options: &str| {
        let line = format!("{SMALL} --rate 1 --set network.latency=40ms --quiet --overwrite {options}");
        normalized_stdout(&mut command(dir.path(), &line), 0);
    };

    run("--out old");
    for (options, reasons) in
        [("--fidelity quic", 0), ("--fidelity message", 1), ("--protocol memberlist", 0)]
    {
        run(&format!("--out new {options}"));
        let diff = output(dir.path(), "diff old new --json");
        let diff = Json::parse(diff.stdout);
        assert_eq!(diff["reasons"].items().len(), reasons, "{}", diff["reasons"]);
    }
}

#[test]
fn packets_are_simulated_where_they_matter_and_fit_in_the_budget() {
    let registry = rumormill::standard_registry();
    for (preset, settings, fidelity) in [
        (
            "writes",
            "workload.name=blocks cluster.nodes=201 node.sync=delta-tree network.loss=2%",
            Fidelity::Quic,
        ),
        (
            "writes",
            "workload.name=blocks cluster.nodes=4000 node.sync=delta-tree network.loss=2%",
            Fidelity::Quic,
        ),
        ("writes", "cluster.nodes=1000 node.sync=delta-tree network.loss=5%", Fidelity::Quic),
        ("writes", "cluster.nodes=1000 workload.write_bytes=128 topology=aws-6", Fidelity::Message),
        ("writes", "cluster.nodes=1000 workload.write_bytes=128 network.loss=2%", Fidelity::Message),
        ("writes", "cluster.nodes=1000 protocol=all-to-all network.loss=2%", Fidelity::Message),
        ("partition", "cluster.nodes=1000", Fidelity::Quic),
        ("partition", "cluster.nodes=10000", Fidelity::Message),
    ] {
        let mut builder = registry.builder();
        builder.apply_preset(preset).expect("a preset");
        for setting in settings.split(' ').chain(["on=sim"]) {
            builder.set(setting).expect("a valid setting");
        }
        let case = builder.finish().expect("a valid scenario");
        assert_eq!(case.mode().fidelity(), Some(fidelity), "{preset} {settings}");
    }
}
