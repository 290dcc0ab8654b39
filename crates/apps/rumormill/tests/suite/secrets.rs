//! A library's credentials reach the library, and nothing else.

use std::{fs, path::Path, process::Output};

use tempfile::TempDir;

use crate::support::{REPOSITORY, command, error_message};

const SECRET: &str = "c2VjcmV0LWtleQ";
const SMALL: &str = "--nodes 4 --duration 5s --set phases.crash_round=false";

/// A directory with an adapter that needs [`SECRET`], and otherwise crashes with its settings.
fn with_adapter() -> TempDir {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let examples = Path::new(REPOSITORY).join("examples/library");
    fs::copy(examples.join("rumormill.py"), dir.path().join("rumormill.py")).expect("writable");

    let check = format!("assert '{}' in rumormill.settings['encrypt_key'], rumormill.settings", &SECRET[..6]);
    let adapter = fs::read_to_string(examples.join("heartbeat.py")).expect("the example exists");
    let adapter = adapter.replace("self.beats = 0", &format!("self.beats = 0; {check}"));
    let (adapter, _) = adapter.rsplit_once("rumormill.run(").expect("the example starts its nodes");
    fs::write(dir.path().join("adapter.py"), format!("{adapter}rumormill.run(Node)\n")).expect("writable");
    dir
}

/// Runs a command with the adapter, and checks its output and all files below `out`.
#[track_caller]
fn run(dir: &Path, arguments: &str) -> Output {
    let mut command = command(dir, arguments);
    let output = command.args(["--library", "python3 adapter.py"]).output().expect("the binary runs");
    for printed in [&output.stdout, &output.stderr] {
        let printed = String::from_utf8_lossy(printed);
        assert!(!printed.contains(&SECRET[6..]), "{arguments}: {printed}");
    }
    assert_no_secret(&dir.join("out"));
    output
}

fn assert_no_secret(path: &Path) {
    for entry in fs::read_dir(path).into_iter().flatten() {
        assert_no_secret(&entry.expect("readable").path());
    }
    let content = fs::read(path).unwrap_or_default();
    assert!(!format!("{path:?}{}", String::from_utf8_lossy(&content)).contains(&SECRET[6..]), "{path:?}");
}

#[test]
fn a_secret_is_saved_nowhere_and_has_to_be_passed_again() {
    let dir = with_adapter();
    let dir = dir.path();
    let first = run(
        dir,
        &format!(
            "run {SMALL} --set node.encrypt_key={SECRET} --set node.key_count=7 --set node.auth_mode=mutual \
             --set node.url=https://ada:{SECRET}@host --threshold undelivered<=1000 --out out/a --junit out/a.xml -vv"
        ),
    );
    let printed = String::from_utf8_lossy(&first.stdout);
    assert!(first.status.success(), "{first:?}");
    assert!(printed.contains("key_count=7") && printed.contains("auth_mode=mutual"), "{printed}");

    let again = "run out/a/scenario.toml --out out/b --set node.url=https://host";
    assert!(error_message(&run(dir, again)).contains("--set node.encrypt_key="));
    assert!(run(dir, &format!("{again} --set node.encrypt_key={SECRET}")).status.success());
}

#[test]
fn sweeps_groups_and_other_commands_keep_it_too() {
    let dir = with_adapter();
    let dir = dir.path();
    let one = format!("--set node.encrypt_key={SECRET}");
    let two = format!("{one}1,{SECRET}2");
    fs::write(dir.join("group.toml"), format!("[[group]]\nnodes = 2\nnode.token = '{SECRET}'"))
        .expect("writable");

    for arguments in [
        format!("run {SMALL} {two} --out out/sweep"),
        format!("run out/sweep/scenario.toml {two} --out out/repeated"),
        format!("run {SMALL} {two} --print"),
        format!("run {SMALL} {one} --dry-run"),
        format!("compare {SMALL} {one} --protocol rumormill --out out/compare"),
        format!("load --nodes 3 --duration 3s --rate 1 --max-rate 1 {one} --out out/load"),
        format!("hunt --nodes 4 {one} --print"),
    ] {
        let output = run(dir, &arguments);
        assert!(matches!(output.status.code(), Some(0 | 1)), "{arguments}: {output:?}");
    }
    run(dir, &format!("run group.toml {one} --print"));
    assert!(error_message(&run(dir, "run out/sweep/scenario.toml")).contains("--set node.encrypt_key="));
}

#[test]
fn errors_do_not_quote_it() {
    let dir = with_adapter();
    let dir = dir.path();
    fs::write(dir.join("unquoted.toml"), format!("[node]\nencrypt_key = {SECRET}")).expect("writable");

    for arguments in [
        "run unquoted.toml".to_owned(),
        format!("run --set node.encrypt_key={SECRET},{SECRET}"),
        format!("run --set node.encrypt_key=['{SECRET}']"),
        format!("run --set node.encrypt_key={SECRET},other --nodes 1"),
        format!("run --set group=[{{node={{token='{SECRET}'}}}}]"),
        format!("hunt --set node.encrypt_key={SECRET},other"),
        format!("run --set node.encrypt_key:{SECRET}"),
        format!("run --set node.url=https://ada:a,{SECRET}@host"),
        format!(
            "run --set node.url=https://{SECRET}@a,https://b --threshold undelivered{{url=https://{SECRET}@a}}<1"
        ),
        // The adapter rejects this one, and prints it.
        format!("run {SMALL} --set node.encrypt_key=wrong{} --out out/crash", &SECRET[6..]),
    ] {
        assert!(!run(dir, &arguments).status.success(), "{arguments}");
    }
}

/// The library repeats its arguments and settings as Python and JSON quote them, and then crashes or runs.
#[test]
fn secrets_within_values_and_commands_are_hidden_too() {
    let dir = with_adapter();
    let dir = dir.path();
    let adapter = fs::read_to_string(dir.join("adapter.py")).expect("readable");
    let echo = "import json, sys; said = [sys.argv, rumormill.settings]; \
                assert not rumormill.settings.get('crash'), (said, json.dumps(said)); self.beats = 0";
    fs::write(dir.join("adapter.py"), adapter.replace("self.beats = 0", echo)).expect("writable");

    let settings = [
        "url=https://$1@host/x",
        "cache=redis://:$2@host",
        "headers=Authorization: Bearer $3",
        r#"config='{"db": {"password": "$4"}}'"#,
        r#"nested='"{\"api_key\": \"$5\"}"'"#,
        "dsn=Server=db;Pwd=$6",
        "args=--api-key $7",
        r#"password=ä"\$8"#,
        &format!("encrypt_key={}", &SECRET[..6]),
    ];
    let library = "env TOKEN=$9 python3 adapter.py --password 'a $10' --url=https://$11@host";
    let fill = |text: &str| text.replace('$', &SECRET[6..]);

    for (last, code) in [("--threshold undelivered<=1000", 0), ("--set node.crash=yes", 5)] {
        let mut command =
            command(dir, &format!("run {SMALL} {last} --overwrite --out out/a --junit out/a.xml -vv"));
        command.args(["--library", &fill(library)]);
        command.args(settings.map(|setting| format!("--set=node.{}", fill(setting))));
        let output = command.output().expect("the binary runs");
        let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();

        assert_eq!(output.status.code(), Some(code), "{printed}");
        assert!(printed.contains("python3 adapter.py") && !printed.contains(&SECRET[6..]), "{printed}");
        assert_no_secret(&dir.join("out"));
    }

    let checked = command(dir, "check --library").arg(fill(library)).output().expect("the binary runs");
    assert!(!format!("{checked:?}").contains(&SECRET[6..]), "{checked:?}");
}
