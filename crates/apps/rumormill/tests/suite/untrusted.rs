//! Results from other people must not give access to the user's files.

use std::{fs, os::unix::fs::symlink};

use crate::support::command;

#[test]
fn an_untrusted_result_cannot_reach_files_outside_its_directory() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let path = |name: &str| home.path().join(name);
    let printed = |line: &str| {
        let output = command(home.path(), line).output().expect("the binary runs");
        (
            output.status.success(),
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
        )
    };
    assert!(printed("run --on sim -n 5 -d 2s --out foreign").0);
    let secret = r#"{"token": "SECRET"}"#;
    fs::write(path("private.json"), secret).expect("writable");

    fs::write(path("foreign/other.toml"), "network.matrix = '../private.json'").expect("writable");
    assert!(printed("run foreign/other.toml").1.contains("leads out of the directory"));
    fs::write(path("foreign/other.toml"), format!("start = 'touch {}'\nready = 'up'", path("ran").display()))
        .expect("writable");
    assert!(!printed("check foreign/other.toml").0 && !path("ran").exists());

    assert!(printed("run --on sim -n 5 -d 2s --repetitions 2 --out twice").0);
    fs::rename(path("twice/delta-tree-r2/histograms"), path("mine")).expect("it was saved");
    symlink(path("mine"), path("twice/delta-tree-r2/histograms")).expect("writable");
    printed("run --on sim -n 5 -d 2s --out twice --overwrite");
    assert!(path("mine/delta-tree.hlog").exists());
    for (name, line) in [
        ("report.html", "report foreign"),
        ("delta-tree-r1/series.csv", "report foreign"),
        ("scenario.toml", "run foreign/scenario.toml"),
        ("delta-tree-r1/result.json", "diff foreign foreign"),
        ("summary.json", "report foreign"),
    ] {
        fs::remove_file(path("foreign").join(name)).expect("it was saved");
        symlink(path("private.json"), path("foreign").join(name)).expect("writable");
        let (has_succeeded, text) = printed(line);
        assert!(
            !has_succeeded
                && text.contains(name.trim_start_matches("delta-tree-r1/"))
                && !text.contains("SECRET"),
            "{name}: {text}"
        );
    }
    assert_eq!(fs::read_to_string(path("private.json")).expect("it stays"), secret);
}
