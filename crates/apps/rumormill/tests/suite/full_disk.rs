//! A full disk causes a clear error and exit code 5, and leaves no partial files.

use std::{fs, path::Path, process::Output};

use crate::{
    process::clean_command,
    support::{binary, report_skipped},
};

/// Runs a script on a 100 KiB tmpfs, or returns `None` if this machine can't mount one.
fn on_small_disk(dir: &Path, script: &str) -> Option<Output> {
    fs::create_dir_all(dir.join("small")).expect("writable");
    let mount = "mount -t tmpfs -o size=100k none small && cd small";
    let unshared = |script: &str| {
        let arguments = ["--user", "--map-root-user", "--mount", "sh", "-c", script];
        clean_command("unshare").current_dir(dir).args(arguments).output().ok()
    };
    unshared(mount).filter(|output| output.status.success())?;
    unshared(&format!("{mount} || exit 1\n{script}"))
}

/// Expects exit code 5, a disk-full error, and exactly the files listed in `saved`.
fn check(dir: &Path, script: &str, saved: &str) {
    let Some(output) = on_small_disk(dir, &format!("{script}\ncode=$?; ls; exit $code")) else {
        report_skipped("no file system can be mounted here");
        return;
    };
    let files = String::from_utf8(output.stdout).expect("text");
    let printed = String::from_utf8(output.stderr).expect("text");
    expect_test::expect![[r#"
        error: failed to write page.svg: the disk is full
        hint: free up space, or write to another disk
    "#]]
    .assert_eq(&printed);
    assert_eq!((output.status.code(), files.as_str()), (Some(5), saved), "{printed}");
}

#[test]
#[ignore = "requires unshare; run by .ci/run"]
fn full_disk_leaves_no_partial_chart_file() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let run = "run --preset idle --on sim --nodes 5 --seconds 5 --quiet --out result";
    let ran = clean_command(binary()).current_dir(dir.path()).args(run.split(' ')).output();
    assert!(ran.expect("the binary runs").status.success());
    let fill = "head -c 200000 /dev/zero >full 2>/dev/null";
    check(dir.path(), &format!("{fill}; '{}' report ../result --plot page.svg", binary()), "full\n");
}
