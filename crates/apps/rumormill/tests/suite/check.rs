//! `rumormill check`. The checks of working adapters need Python, and are in `stores.rs`.

use crate::support::{normalized_stdout, raw_command};

#[test]
fn a_library_that_sends_nothing_starts_but_fails_the_check() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let silent = "sh -c 'while read -r what time rest; do case $what in run) echo at $time ;; esac; done'";
    let text = normalized_stdout(raw_command(dir.path(), "check --library").arg(silent), 1);

    for step in ["ok runs are deterministic", "FAIL nodes send packets", "FAIL a write reaches all nodes"] {
        assert!(text.contains(step), "{step} not found in {text}");
    }
}
