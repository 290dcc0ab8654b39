//! A full disk ends a command with one clear sentence and exit code 5. No part of a file is left.

use std::{
    fs,
    path::Path,
    process::{Command, Output},
};

use crate::support::{BINARY, not_run};

/// Runs a script on a disk with room for 100 KiB, which is the directory `small`. `None` if this machine cannot mount one.
fn on_small_disk(home: &Path, script: &str) -> Option<Output> {
    fs::create_dir_all(home.join("small")).expect("writable");
    let mount = "mount -t tmpfs -o size=100k none small && cd small";
    let unshared = |script: &str| {
        let arguments = ["--user", "--map-root-user", "--mount", "sh", "-c", script];
        Command::new("unshare").current_dir(home).args(arguments).output().ok()
    };
    unshared(mount).filter(|output| output.status.success())?;
    unshared(&format!("{mount} || exit 1\n{script}"))
}

/// Expects exit code 5, a sentence about the disk, and no files besides those in `kept`.
fn check(home: &Path, script: &str, kept: &str) {
    let Some(output) = on_small_disk(home, &format!("{script}\ncode=$?; ls; exit $code")) else {
        not_run("no file system can be mounted here");
        return;
    };
    let files = String::from_utf8(output.stdout).expect("text");
    let printed = String::from_utf8(output.stderr).expect("text");
    assert!(printed.trim_end().ends_with(": the disk is full"), "{printed}");
    assert_eq!((output.status.code(), files.as_str()), (Some(5), kept), "{printed}");
}

#[test]
fn no_part_of_a_chart_is_left() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let run = "run --preset idle --on sim --nodes 5 --seconds 5 --quiet --out result";
    let ran = Command::new(BINARY).current_dir(home.path()).args(run.split(' ')).output();
    assert!(ran.expect("the binary runs").status.success());
    let fill = "head -c 200000 /dev/zero >full 2>/dev/null";
    check(home.path(), &format!("{fill}; {BINARY} report ../result --plot page.svg"), "full\n");
}
