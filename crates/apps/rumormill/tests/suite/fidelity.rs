//! Tests `fidelity = "auto"`.

use std::fs;

use rumormill_results::{Run, metric};

use crate::{
    common::{Json, Warnings},
    measured::Measured,
    support::{assert_setting_differs, command, measure, normalized_stdout, output, results},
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
fn each_sweep_point_chooses_shows_and_saves_its_fidelity() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    let sweep = format!("{SMALL} --set network.latency=1ms,40ms --quiet --out out");
    let text = normalized_stdout(&mut command(dir, &sweep), 0);
    assert_eq!(fidelities(&results(&dir.join("out"))), ["message", "quic"]);
    assert_eq!(fidelities(&measure(dir, "run out/scenario.toml")), ["message", "quic"]);

    let entries = fs::read_dir(dir.join("out")).expect("readable").flatten();
    let saved: String =
        entries.flat_map(|entry| fs::read_to_string(entry.path().join("scenario.toml"))).collect();
    for (latency, fidelity) in [("1 ms", "message"), ("40 ms", "quic")] {
        assert!(text.contains(&format!("{latency} {fidelity}")), "{text}");
        assert!(saved.contains(&format!("fidelity = \"{fidelity}\"")), "{saved}");
    }

    let diff = output(dir, "diff out --across network.latency=1ms,40ms --json");
    let diff = Json::parse(diff.stdout);
    assert_setting_differs(&diff, "fidelity", "message", "quic");
}

#[test]
fn a_large_cluster_falls_back_to_messages_and_warns_if_it_uses_quic() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let both = measure(
        dir.path(),
        "compare --on sim --protocol rumormill,memberlist --preset idle --nodes 201 --duration 2s \
         --repetitions 1 --set network.latency=40ms",
    );
    assert_eq!(fidelities(&both), ["message", "message"]);
    assert_eq!([0, 1].map(|index| both[index].warns("no-congestion-control")), [true, false]);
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
