//! `--config` with directories and several files. The crate `scenario` tests the readers.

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
    let output =
        output(home.path(), "run --preset idle --on sim --config consul.d --config last.hcl --print");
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
