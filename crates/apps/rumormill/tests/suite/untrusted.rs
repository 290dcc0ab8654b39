//! Results from other people must not give access to the user's files.

use std::{fs, os::unix::fs::symlink};

use crate::support::{command, error_message, output};

#[test]
fn an_untrusted_result_cannot_reach_files_outside_its_directory() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let path = |name: &str| dir.path().join(name);
    let printed = |line: &str| {
        let output = command(dir.path(), line).output().expect("the binary runs");
        (
            output.status.success(),
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
        )
    };

    assert!(printed("run --on sim -n 5 -d 2s --out untrusted").0);
    let secret = r#"{"token": "SECRET"}"#;
    fs::write(path("private.json"), secret).expect("writable");

    fs::write(path("untrusted/other.toml"), "network.matrix = '../private.json'").expect("writable");
    expect_test::expect![[r#"
        error: untrusted/other.toml: line 1: `network.matrix` is "../private.json": cannot read the file: the path escapes its directory
        hint: check the file and its path, which is relative to the scenario file
    "#]].assert_eq(&printed("run untrusted/other.toml").1);

    let recipe = format!("start = 'touch \"{}\"'\nready = 'up'", path("ran").display());
    for name in ["untrusted/other.toml", "untrusted/delta-r1/x.toml"] {
        fs::write(path(name), &recipe).expect("writable");
        assert!(!printed(&format!("run {name} --dry-run")).0);
        assert!(!path("ran").exists());
    }

    assert!(printed("run --on sim -n 5 -d 2s --repetitions 2 --out twice").0);
    fs::rename(path("twice/delta-r2"), path("mine")).expect("it was saved");
    symlink(path("mine"), path("twice/delta-r2")).expect("writable");
    printed("run --on sim -n 5 -d 2s --out twice --overwrite");
    assert!(path("mine/histograms.hlog").exists());

    for (name, line) in [
        ("report.html", "report untrusted"),
        ("delta-r1/series.csv", "report untrusted"),
        ("scenario.toml", "run untrusted/scenario.toml"),
        ("delta-r1/result.json", "diff untrusted untrusted"),
        ("summary.json", "report untrusted"),
    ] {
        fs::remove_file(path("untrusted").join(name)).expect("it was saved");
        symlink(path("private.json"), path("untrusted").join(name)).expect("writable");
        let (has_succeeded, text) = printed(line);
        assert!(!has_succeeded, "{name}: {text}");
        assert!(text.contains(name.trim_start_matches("delta-r1/")), "{name}: {text}");
        assert!(!text.contains("SECRET"), "{name}: {text}");
    }
    assert_eq!(fs::read_to_string(path("private.json")).expect("the file is preserved"), secret);
}

#[test]
fn overwriting_an_untrusted_result_deletes_no_other() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let dir = directory.path();
    let run = |options: &str| output(dir, &format!("run --on sim -n 5 -d 2s --quiet {options}"));
    for out in ["--out mine", "--out untrusted"] {
        assert!(run(out).status.success());
    }

    // The second name has the same number as the first.
    symlink("../mine", dir.join("untrusted/unfinished-1")).expect("writable");
    fs::write(dir.join("untrusted/unfinished-01"), "").expect("writable");
    for policy in ["--overwrite", "--resume"] {
        assert!(error_message(&run(&format!("--out untrusted {policy}"))).contains("unfinished-1"));
        assert!(dir.join("mine/summary.json").exists());
    }

    symlink("mine", dir.join("latest")).expect("writable");
    assert!(run("--out latest --overwrite").status.success(), "the user chose this link");
}
