use std::{fs, path::Path, process::Command};

use serde_json::Value;

/// Runs a scenario in the simulator, and returns the variant of its result.
pub(crate) fn run(home: &Path, scenario: &str, options: &[&str]) -> Value {
    let file = home.join("scenario.toml");
    fs::write(&file, scenario).expect("writable");
    let out = home.join("out");
    let run = Command::new(env!("CARGO_BIN_EXE_rumormill"))
        .args(["run", file.to_str().expect("a plain path"), "--on", "sim", "--quiet", "--overwrite", "--out"])
        .arg(&out)
        .args(options)
        .output()
        .expect("the binary runs");
    assert!(run.status.success(), "{options:?}: {}", String::from_utf8_lossy(&run.stderr));
    let text = fs::read_to_string(out.join("result.json")).expect("a result");
    serde_json::from_str::<Value>(&text).expect("JSON")["variants"][0].clone()
}

pub(crate) fn count(of: &Value) -> u64 {
    of.as_u64().unwrap_or_else(|| panic!("a count: {of}"))
}
