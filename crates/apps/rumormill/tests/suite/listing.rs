//! `report` lists the results below a directory.

use std::{fs, path::Path};

use crate::support::{command, normalized_stdout, output};

fn measure(dir: &Path, options: &str) {
    normalized_stdout(&mut command(dir, &format!("run --on sim -n 5 -d 3s -q {options}")), 0);
}

/// The line of the list that starts with a path.
fn line(dir: &Path, arguments: &str, path: &str) -> String {
    let text = String::from_utf8(output(dir, arguments).stdout).expect("text");
    text.lines()
        .find(|line| line.starts_with(path))
        .unwrap_or_else(|| panic!("no {path} in {text}"))
        .to_owned()
}

#[test]
fn each_result_has_the_options_that_set_it_apart() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    measure(dir, "--loss 5% --out runs/a");
    measure(dir, "--fanout 3 --out runs/deeper/b");
    fs::create_dir(dir.join("runs/broken")).expect("writable");
    fs::write(dir.join("runs/broken/summary.json"), "{").expect("writable");
    std::os::unix::fs::symlink("..", dir.join("runs/deeper/loop")).expect("writable");

    for arguments in ["report", "report runs"] {
        let [lossy, wide] = ["runs/a ", "runs/deeper/b "].map(|path| line(dir, arguments, path));
        assert!(
            lossy.contains("--loss 5%") && !lossy.contains("--fanout") && !lossy.contains("--nodes"),
            "{lossy}"
        );
        assert!(wide.contains("--fanout 3") && !wide.contains("--loss"), "{wide}");
        assert!(line(dir, arguments, "Every command has: run").contains("--nodes 5"));
        assert!(line(dir, arguments, "runs/broken ").contains("invalid summary.json"));
    }
}

#[test]
fn an_edited_scenario_file_shows_as_its_settings() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for latency in ["7ms", "9ms"] {
        fs::write(dir.path().join("wan.toml"), format!("network.latency = '{latency}'")).expect("writable");
        measure(dir.path(), &format!("wan.toml --out all/{latency}"));
    }
    assert!(line(dir.path(), "report all", "all/9ms ").contains(" network.latency=9ms "));
}
