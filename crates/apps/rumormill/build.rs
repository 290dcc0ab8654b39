//! Embeds the current Git commit in the binary, or "unknown" if there is none.

use std::{fs, path::Path, process::Command};

/// The sources of the binary, relative to this crate.
const SOURCES: [&str; 3] = ["../..", "../../../Cargo.toml", "../../../Cargo.lock"];

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let commit = packaged_commit().or_else(checked_out_commit).unwrap_or_else(|| "unknown".to_owned());
    println!("cargo::rustc-env=RUMORMILL_COMMIT={commit}");
}

/// The commit that `cargo package` recorded, with `-dirty` if the sources differed from it. `None` outside a
/// packaged crate.
fn packaged_commit() -> Option<String> {
    // The format is `{ "git": { "sha1": "…", "dirty": true }, … }`. That is too little to compile a JSON parser
    // for the build script.
    let info: String = fs::read_to_string(".cargo_vcs_info.json").ok()?.split_whitespace().collect();
    let (commit, _) = info.split_once(r#""sha1":""#)?.1.split_once('"')?;
    Some(if info.contains(r#""dirty":true"#) { format!("{commit}-dirty") } else { commit.to_owned() })
}

/// The checked-out commit, with `-dirty` if the sources differ from it. `None` if this file is not tracked by
/// git, for example in an unpacked release inside another repository.
fn checked_out_commit() -> Option<String> {
    output("git", &["ls-files", "--error-unmatch", "Cargo.toml"])?;

    // HEAD changes when another branch is checked out, and its log changes with every commit. Cargo would
    // rerun this script in every build if a listed file did not exist.
    for file in ["HEAD", "logs/HEAD"] {
        rerun_if_changed(&output("git", &["rev-parse", "--git-path", file])?);
    }
    SOURCES.into_iter().for_each(rerun_if_changed);

    let commit = output("git", &["rev-parse", "HEAD"])?;
    let changes = output("git", &[&["status", "--porcelain", "--"][..], &SOURCES].concat())?;
    Some(if changes.is_empty() { commit } else { commit + "-dirty" })
}

fn rerun_if_changed(path: &str) {
    if Path::new(path).exists() {
        println!("cargo::rerun-if-changed={path}");
    }
}

/// Runs `program` in the crate's directory and returns its output if it succeeds.
fn output(program: &str, arguments: &[&str]) -> Option<String> {
    let output = Command::new(program).args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
