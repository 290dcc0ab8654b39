//! `--config` with directories and several files. The crate `config` tests the readers.

use std::fs;

use crate::support::output;

#[test]
fn later_files_win_and_standard_error_names_each_line() {
    let home = tempfile::tempdir().expect("a temporary directory");
    fs::create_dir_all(home.path().join("consul.d/more")).expect("writable");
    for (name, text) in [
        ("consul.d/b.hcl", "gossip_lan {\n  gossip_nodes = 5\n  probe_timeout = \"3s\"\n}"),
        ("consul.d/a.json", "{\"gossip_lan\": {\"gossip_nodes\": 4}}"),
        ("last.hcl", "gossip_lan {\n  probe_timeout = \"2s\"\n}"),
    ] {
        fs::write(home.path().join(name), text).expect("writable");
    }
    let output = output(
        home.path(),
        "run --preset idle --on sim --protocol consul --config consul.d --config last.hcl --print",
    );
    let scenario = String::from_utf8_lossy(&output.stdout);
    let notes = String::from_utf8_lossy(&output.stderr);
    assert!(
        scenario.contains("gossip_nodes = 5\n") && scenario.contains("probe_timeout = \"2s\"\n"),
        "{notes}"
    );
    for note in [
        "consul.d/b.hcl, line 2: gossip_lan.gossip_nodes = 5",
        "consul.d/b.hcl, line 3: gossip_lan.probe_timeout gives way to line 2 of last.hcl",
        "consul.d/more is not used",
        "probe_timeout is 2s, longer than probe_interval of 1s",
    ] {
        assert!(notes.contains(note), "{notes}");
    }
}

#[test]
fn the_product_comes_from_an_option_or_from_the_scenario() {
    let home = tempfile::tempdir().expect("a temporary directory");
    fs::write(home.path().join("flags"), "-memberlist.gossip-nodes=5").expect("writable");
    fs::write(home.path().join("mimir.toml"), "protocol = \"mimir\"").expect("writable");
    for source in ["--protocol mimir", "--set protocol=mimir", "mimir.toml"] {
        let output = output(home.path(), &format!("run {source} --on sim --config flags --print"));
        let notes = String::from_utf8_lossy(&output.stderr);
        assert!(notes.starts_with("Settings of Mimir"), "{source}: {notes}");
        assert!(String::from_utf8_lossy(&output.stdout).contains("gossip_nodes = 5\n"), "{source}");
    }
}

#[test]
fn run_ends_with_lines_that_keep_the_form_of_the_file() {
    let home = tempfile::tempdir().expect("a temporary directory");
    fs::write(home.path().join("flags"), "-memberlist.gossip-nodes=5").expect("writable");
    let options = "--protocol loki --config flags --set node.gossip_nodes=3";
    let output = output(home.path(), &format!("run --preset idle --on sim --nodes 4 --quiet {options}"));
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.ends_with("Loki's command line:\n-memberlist.gossip-nodes=3\n"), "{text}");
}
