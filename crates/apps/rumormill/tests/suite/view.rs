//! The page of `rumormill view` and of `--watch`, as a browser gets it.

use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
    os::unix::fs::symlink,
    path::Path,
    process::{Child, Stdio},
};

use serde_json::{Value, json};

use crate::support::command;

const SCENARIO: &str = r#"
on = "sim"
protocol = "memberlist"
cluster = {nodes = 20}
phases = {warm_up = "0s", measure = "20s"}
write = [{at = "1s"}]
fault = [{at = "2s", kind = "crash", nodes = [7]}]
"#;

/// A command that serves a page. It is ended when this is dropped.
struct Page {
    process: Child,
    /// The host and port.
    address: String,
}

impl Drop for Page {
    fn drop(&mut self) {
        // It fails if the process has ended, which is intended.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Page {
    fn open(home: &Path, arguments: &str) -> Self {
        let mut process = command(home, arguments).stdout(Stdio::piped()).spawn().expect("the binary runs");
        let mut printed = String::new();
        BufReader::new(process.stdout.take().expect("it is piped")).read_line(&mut printed).expect("text");
        let address = printed.split('/').nth(2).expect("an address").to_owned();
        Self { process, address }
    }

    /// The status and the body of an answer. No answer can be shown in a frame of another page.
    fn ask(&self, head: &str, body: &str) -> (String, String) {
        let mut stream = TcpStream::connect(&self.address).expect("it listens");
        let length = body.len();
        let kind = "Content-Type: application/json";
        write!(
            stream,
            "{head} HTTP/1.0\r\n{kind}\r\nContent-Length: {length}\r\nHost: {}\r\n\r\n{body}",
            self.address
        )
        .expect("it reads");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("text");
        let (head, body) = answer.split_once("\r\n\r\n").expect("a head and a body");
        for forbids in
            ["content-security-policy: default-src 'self'", "frame-ancestors 'none'", "x-frame-options: DENY"]
        {
            assert!(head.lines().any(|line| line.contains(forbids)), "{head}");
        }
        (head.split(' ').nth(1).expect("a status").to_owned(), body.to_owned())
    }

    fn messages(&self, head: &str, body: &str) -> Vec<Value> {
        let (status, body) = self.ask(head, body);
        assert_eq!(status, "200");
        body.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
    }
}

/// The number of changes of a kind, such as 3 for the arrival of a write.
fn count(messages: &[Value], kind: u64) -> usize {
    let changes = messages.iter().filter_map(|message| message["changes"].as_array()).flatten();
    changes.filter(|change| change[1] == kind).count()
}

#[test]
fn the_page_simulates_the_same_run_as_the_command_line() {
    let home = tempfile::tempdir().expect("a temporary directory");
    fs::write(home.path().join("own.toml"), SCENARIO).expect("writable");
    let run = command(home.path(), "run own.toml --json --quiet").output().expect("the binary runs");
    let result: Value = serde_json::from_slice(&run.stdout).expect("a result");
    let page = Page::open(home.path(), "view own.toml");
    assert!(page.ask("GET /", "").1.contains("<title>"));
    assert_eq!(page.ask("GET /none.js", "").0, "404");
    let outline = page.messages("POST /outline", SCENARIO);
    assert!(outline.len() == 1 && outline[0]["outline"]["memory_bytes"].as_f64() > Some(1e6), "{outline:?}");
    let start: Value = serde_json::from_str(&page.ask("GET /start.json", "").1).expect("JSON");
    let messages = page.messages("POST /simulate", start["scenario"].as_str().expect("a scenario"));
    assert_eq!((count(&messages, 3), count(&messages, 1)), (19, 1));
    let shown = &messages.last().expect("some")["result"];
    assert_eq!(shown["variants"][0]["event_hash"], result["variants"][0]["event_hash"]);
    let refused = page.messages("POST /simulate", "nodes = 3");
    assert!(refused[0]["problem"].as_str().is_some_and(|problem| problem.contains("nodes")), "{refused:?}");
}

#[test]
fn the_page_opens_at_a_time_with_a_node_and_tells_its_story() {
    let home = tempfile::tempdir().expect("a temporary directory");
    fs::write(home.path().join("own.toml"), SCENARIO).expect("writable");
    let page = Page::open(home.path(), "view own.toml --at 2500ms --node 7");
    let start: Value = serde_json::from_str(&page.ask("GET /start.json", "").1).expect("JSON");
    assert_eq!((start["at_ms"].as_f64(), start["node"].as_u64()), (Some(2_500.0), Some(7)));
    let story = |node| page.messages("POST /story", &json!({"scenario": SCENARIO, "node": node}).to_string());
    let answer = story(7);
    let text = answer[0]["story"]["text"].as_str().expect("a story");
    assert!(text.contains("2.000 s  n7 "), "{text}");
    assert!(answer[0]["story"]["diagram"].as_str().is_some_and(|diagram| diagram.starts_with("<svg")));
    assert_eq!(story(20)[0]["problem"], "the run has no node 20, only 20 nodes");
}

#[test]
fn a_watched_run_of_real_nodes_can_be_viewed_again() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let watched = "run --preset writes --nodes 5 --seconds 4 --set phases.warm_up=100ms --watch --out kept";
    let mut run =
        command(home.path(), watched).stderr(Stdio::piped()).stdout(Stdio::null()).spawn().expect("it runs");
    let mut printed =
        BufReader::new(run.stderr.take().expect("it is piped")).lines().map(|line| line.expect("text"));
    let line = printed.find(|line| line.contains("http://")).expect("an address");
    let address = line.split('/').nth(2).expect("an address").to_owned();
    // A full pipe would block the run.
    printed.for_each(drop);
    run.wait().expect("it was begun");
    assert!(TcpStream::connect(address).is_err(), "the server ends with the run");
    let page = Page::open(home.path(), "view kept");
    let start: Value = serde_json::from_str(&page.ask("GET /start.json", "").1).expect("JSON");
    assert_eq!(start["runs"][0], "rumormill");
    let messages = page.messages("GET /runs/rumormill", "");
    let wrote = count(&messages, 2);
    let received = count(&messages, 3);
    assert!(wrote > 0 && received == 4 * wrote, "{received} of {wrote}");
    assert_eq!(messages.last().expect("some")["result"]["variants"][0]["name"], "rumormill");
    assert!(page.messages("GET /runs/..", "").iter().all(|message| message["changes"].is_null()));
}

#[test]
fn a_foreign_result_brings_no_page_and_reaches_no_file_of_the_user() {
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
    let secret = r#"{"until": "SECRET"}"#;
    for directory in ["private", "foreign/logs/rumormill", "foreign/logs/file"] {
        fs::create_dir_all(path(directory)).expect("writable");
    }
    fs::write(path("private/changes.jsonl"), secret).expect("writable");
    fs::write(path("foreign/report.html"), "SECRET").expect("writable");
    fs::write(path("foreign/logs/rumormill/changes.jsonl"), r#"{"result": {}, "report": "SECRET"}"#)
        .expect("writable");
    symlink(path("private/changes.jsonl"), path("foreign/logs/file/changes.jsonl")).expect("writable");
    symlink(path("private"), path("foreign/logs/directory")).expect("writable");
    let page = Page::open(home.path(), "view foreign");
    for name in ["rumormill", "file", "directory"] {
        let (_, answer) = page.ask(&format!("GET /runs/{name}"), "");
        assert!(answer.contains("<!DOCTYPE html>") && !answer.contains("SECRET"), "{name}");
    }

    fs::write(path("foreign/other.toml"), "network.matrix = '../private/changes.jsonl'").expect("writable");
    assert!(printed("run foreign/other.toml").1.contains("leads out of the directory"));
    fs::write(path("foreign/other.toml"), format!("start = 'touch {}'\nready = 'up'", path("ran").display()))
        .expect("writable");
    assert!(!printed("check foreign/other.toml").0 && !path("ran").exists());

    assert!(printed("run --on sim -n 5 -d 2s --repetitions 2 --out twice").0);
    fs::rename(path("twice/r02/histograms"), path("mine")).expect("it was saved");
    symlink(path("mine"), path("twice/r02/histograms")).expect("writable");
    printed("run --on sim -n 5 -d 2s --out twice --overwrite");
    assert!(path("mine/rumormill.hlog").exists());
    for (name, line) in [
        ("report.html", "report foreign"),
        ("series.csv", "report foreign"),
        ("scenario.toml", "run foreign/scenario.toml"),
        ("result.json", "diff foreign foreign"),
    ] {
        fs::remove_file(path("foreign").join(name)).expect("it was saved");
        symlink(path("private/changes.jsonl"), path("foreign").join(name)).expect("writable");
        let (has_succeeded, text) = printed(line);
        assert!(!has_succeeded && text.contains(name) && !text.contains("SECRET"), "{name}: {text}");
    }
    assert_eq!(fs::read_to_string(path("private/changes.jsonl")).expect("it stays"), secret);
}
