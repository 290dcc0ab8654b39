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
source = "Demers and others"
section = "table 2"
link = "https://doi.org/10.1145/41840.41841"
published = [{ metric = "residue", VALUE }]
"#;

fn reproduce(home: &Path, arguments: &str) -> Output {
    support::output(home, &format!("reproduce {arguments}"))
}

#[test]
fn every_file_is_listed_and_names_existing_metrics_and_cells() {
    let directory = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../scenarios/papers"));
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).expect("it is there") {
        let path = entry.expect("it can be read").path();
        files.push(path.file_stem().expect("a name").to_string_lossy().into_owned());
    }
    files.sort();
    assert_eq!(files, PAPERS.map(|(name, _)| name));
    let home = tempfile::tempdir().expect("a temporary directory");
    let list = String::from_utf8(reproduce(home.path(), "").stdout).expect("text");
    assert!(files.iter().all(|name| list.contains(name)), "{list}");
    // The metrics and cells are checked before the first run.
    let kept = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../bench-results/papers");
    let page = reproduce(home.path(), &format!("--all --markdown --kept {kept}"));
    let error = String::from_utf8_lossy(&page.stderr);
    assert_eq!(error, "");
    let printed = String::from_utf8_lossy(&page.stdout).into_owned();
    let document = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/results/papers.md");
    assert_eq!(
        fs::read_to_string(document).expect("it is there"),
        printed,
        "docs/results/papers.md is out of date"
    );
}

#[test]
fn a_value_outside_its_tolerance_needs_a_reason() {
    let home = tempfile::tempdir().expect("a temporary directory");
    for (value, code, verdict) in [
        ("value = 0.2", 0, "within 10.0%"),
        ("at_most = 0.3", 0, "within"),
        ("value = 0.5", 1, "OUTSIDE 10.0%"),
        ("value = 0.5, because = \"The paper counts twice.\"", 1, "OUTSIDE 10.0%"),
        ("value = 0.5, here = 0.2, because = \"The paper counts twice.\"", 0, "differs"),
        ("value = 0.5, here = 0.3, because = \"The paper counts twice.\"", 1, "OUTSIDE 10.0%"),
        ("value = 0.25, tolerance = 0.4, because = \"Few digits.\"", 0, "within 40.0%"),
    ] {
        fs::write(home.path().join("own.toml"), FILE.replace("VALUE", value)).expect("writable");
        let output = reproduce(home.path(), "own.toml --quiet");
        let text = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(code), "{value}: {text}");
        assert!(text.contains(verdict) && text.contains(" to 0."), "{value}: {text}");
    }
}

#[test]
fn mistakes_in_a_file_are_found_before_the_run() {
    let home = tempfile::tempdir().expect("a temporary directory");
    for (value, problem) in [
        ("value = 0.5, tolerance = 0.5", "needs a reason"),
        ("value = 0.5, here = 0.2", "needs a reason"),
        ("value = \"soon\"", "is not a number such as"),
        ("value = 1, at_most = 2", "give one of value, at_most and at_least"),
        ("value = 1, cell = { k = 3 }", "has no cell k 3"),
        ("valeu = 1", "line 13: unknown field `valeu`"),
    ] {
        fs::write(home.path().join("own.toml"), FILE.replace("VALUE", value)).expect("writable");
        let output = reproduce(home.path(), "own.toml --quiet");
        let text = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{value}: {text}");
        assert!(text.contains(problem), "{value}: {text}");
    }
    let unknown = reproduce(home.path(), "nothing");
    assert!(String::from_utf8_lossy(&unknown.stderr).contains("nothing is no published result"));
}

/// The name of `...toml` without its ending is that of the parent directory.
#[test]
fn a_file_name_cannot_lead_out_of_the_directory_of_out() {
    let home = tempfile::tempdir().expect("a temporary directory");
    fs::write(home.path().join("...toml"), FILE.replace("VALUE", "value = 0.2")).expect("writable");
    fs::create_dir(home.path().join("X")).expect("writable");
    fs::write(home.path().join("X/summary.json"), "mine").expect("writable");
    let output = reproduce(home.path(), "...toml --out X/x --overwrite");
    let sentence = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{sentence}");
    assert!(sentence.contains("...toml: the file name must not begin with a dot"), "{sentence}");
    assert_eq!(fs::read_to_string(home.path().join("X/summary.json")).expect("it stays"), "mine");
}
