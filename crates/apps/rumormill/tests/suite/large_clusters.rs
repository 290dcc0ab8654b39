//! Full-state gossip on more than 300 nodes is simulated unless the user asks for real nodes.

use std::path::Path;

use crate::support::{command, normalized_stdout, summary};

fn backends(out: &Path) -> Vec<String> {
    let summary = summary(out);
    let rows = summary["rows"].as_array().expect("a list").iter();
    rows.map(|row| row["conditions"]["backend"].as_str().expect("a name").to_owned()).collect()
}

#[test]
fn the_backend_depends_only_on_the_command() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (arguments, backend) in [
        ("compare --nodes 301", "sim"),
        ("run --nodes 301 --sync full", "sim"),
        ("run --nodes 301 --sync delta,full", "sim"),
        ("run --nodes 301 --set node.sync=full", "sim"),
        ("compare", "local"),
        ("compare --nodes 300", "local"),
        ("compare --nodes 301 --sync digest,delta", "local"),
        ("run --nodes 10k", "local"),
        ("compare --nodes 301 --on local", "local"),
        ("compare --nodes 301 --set on=local", "local"),
        ("compare --nodes 301 --clock stepped", "local"),
        ("run --nodes 301 --sync full --clock real", "local"),
        ("run --nodes 301 --sync full --processes 2", "local"),
    ] {
        let text = normalized_stdout(&mut command(dir.path(), &format!("{arguments} --print")), 0);
        assert_eq!(text.contains("on = \"sim\""), backend == "sim", "{arguments}\n{text}");
    }
}

#[test]
#[ignore = "slow: simulates hundreds of nodes"]
fn a_sweep_simulates_all_rows_of_its_large_points() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let dir = directory.path();
    let options =
        "--nodes 4,301 --sync full,delta --duration 2s --repetitions 1 --set phases.crash_round=false";

    let text = normalized_stdout(&mut command(dir, &format!("compare {options} --quiet --out first")), 0);
    for part in ["4 real nodes", "301 simulated nodes", "--on local"] {
        assert!(text.contains(part), "{text}");
    }
    assert_eq!(backends(&dir.join("first")), ["local", "local", "sim", "sim"]);

    normalized_stdout(&mut command(dir, "run first/scenario.toml --quiet --out second"), 0);
    assert_eq!(backends(&dir.join("second")), backends(&dir.join("first")));
}
