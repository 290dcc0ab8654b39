//! Published results: their files, and the exit code of `reproduce`.

use std::{fs, path::Path, process::Output};

use rumormill_scenario::PAPERS;

use crate::support;

/// A published value that depends on `VALUE`. The true residue is e^(−traffic), about 0.2.
const FILE: &str = r#"
spread = "push"
stop = "blind-coin"
k = 2
repetitions = 200
[cluster]
nodes = 1000
[paper]
finding = "Some nodes never learn the rumor."
source = "Demers et al."
section = "table 2"
url = "https://doi.org/10.1145/41840.41841"
published = [{ metric = "residue", VALUE }]
"#;

fn reproduce(dir: &Path, arguments: &str) -> Output {
    support::output(dir, &format!("reproduce {arguments}"))
}

#[test]
fn every_file_is_listed_and_names_existing_metrics_and_points() {
    let directory = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../scenarios/papers"));
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).expect("the path exists") {
        let path = entry.expect("it can be read").path();
        files.push(path.file_stem().expect("a name").to_string_lossy().into_owned());
    }
    files.sort();
    assert_eq!(files, PAPERS.map(|(name, _)| name));

    let dir = tempfile::tempdir().expect("a temporary directory");
    let list = String::from_utf8(reproduce(dir.path(), "").stdout).expect("text");
    assert!(files.iter().all(|name| list.contains(name)), "{list}");

    // The metrics and sweep points are checked before the first run.
    let saved = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../bench-results/papers");
    let page = support::command(dir.path(), "reproduce --all --markdown --kept").arg(saved).output();
    let page = page.expect("the binary runs");
    let error = String::from_utf8_lossy(&page.stderr);
    assert_eq!(error, "");
    let printed = String::from_utf8_lossy(&page.stdout).into_owned();
    let document = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/results/papers.md");
    assert_eq!(
        fs::read_to_string(document).expect("the path exists"),
        printed,
        "docs/results/papers.md is out of date"
    );
}

#[test]
fn a_value_outside_its_tolerance_needs_a_reason() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut snapshot = String::new();
    for (value, code) in [
        ("value = 0.2", 0),
        ("at_most = 0.3", 0),
        ("value = 0.5", 1),
        ("value = 0.5, deviation_reason = \"The paper counts twice.\"", 1),
        ("value = 0.5, expected = 0.2, deviation_reason = \"The paper counts twice.\"", 0),
        ("value = 0.5, expected = 0.3, deviation_reason = \"The paper counts twice.\"", 1),
        ("value = 0.25, tolerance = 0.4, deviation_reason = \"Few digits.\"", 0),
    ] {
        fs::write(dir.path().join("own.toml"), FILE.replace("VALUE", value)).expect("writable");
        let output = reproduce(dir.path(), "own.toml --quiet");
        let text = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(code), "{value}: {text}");
        snapshot += &format!("{value}\n{text}");
    }
    support::assert_snapshot("reproduce", &snapshot);
}

#[test]
fn mistakes_in_a_file_are_found_before_the_run() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut snapshot = String::new();
    for value in [
        "value = 0.5, tolerance = 0.5",
        "value = 0.5, expected = 0.2",
        "value = \"soon\"",
        "value = 1, at_most = 2",
        "value = 1, cell = { k = 3 }",
        "valeu = 1",
    ] {
        fs::write(dir.path().join("own.toml"), FILE.replace("VALUE", value)).expect("writable");
        let output = reproduce(dir.path(), "own.toml --quiet");
        snapshot += &format!("{value}\n{}\n", support::error_message(&output));
    }

    snapshot += &support::error_message(&reproduce(dir.path(), "nothing"));
    support::assert_snapshot("errors-reproduce", &snapshot);
}

/// The file stem of `...toml` is `..`.
#[test]
fn a_file_name_cannot_escape_the_output_directory() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    fs::write(dir.path().join("...toml"), FILE.replace("VALUE", "value = 0.2")).expect("writable");
    fs::create_dir(dir.path().join("X")).expect("writable");
    fs::write(dir.path().join("X/summary.json"), "mine").expect("writable");

    let output = reproduce(dir.path(), "...toml --out X/x --overwrite");
    expect_test::expect![[r#"
        error: invalid file name `...toml`
        hint: the name must not begin with a dot or contain control characters
    "#]]
    .assert_eq(&support::error_message(&output));
    assert_eq!(fs::read_to_string(dir.path().join("X/summary.json")).expect("the file is preserved"), "mine");
}
