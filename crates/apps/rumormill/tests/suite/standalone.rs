//! `rumormill node`, as separate processes on free ports.

mod durability;

use std::{
    fs::{self, File},
    io::{Read, Write},
    net::{TcpStream, UdpSocket},
    os::unix::fs::PermissionsExt,
    path::Path,
    process::Child,
    thread,
    time::{Duration, Instant},
};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tempfile::{NamedTempFile, tempdir};

use crate::{
    common::Json,
    support::{REPOSITORY, assert_errors, error_message, output, raw_command},
};

const TIMEOUT: Duration = Duration::from_secs(30);

struct Process {
    child: Child,
    log: NamedTempFile,
}

impl Process {
    fn start(dir: &Path, id: u16, options: &str) -> Self {
        let log = NamedTempFile::new().expect("a log file");
        let mut command = raw_command(dir, &format!("{} {options}", arguments(id)));
        command.stderr(File::create(log.path()).expect("a log file"));
        Self { child: command.spawn().expect("the binary runs"), log }
    }

    fn join(dir: &Path, id: u16, seed: &Self) -> Self {
        Self::start(dir, id, &format!("--join {}", seed.logged_address("started")))
    }

    #[track_caller]
    fn ready(self) -> Self {
        self.wait_for_value("/health", "ready\n");
        self
    }

    #[track_caller]
    fn wait_for<T>(&self, mut poll: impl FnMut(&str) -> Option<T>) -> T {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let log = fs::read_to_string(self.log.path()).expect("a log file");
            if let Some(found) = poll(&log) {
                return found;
            }
            assert!(Instant::now() < deadline, "timed out with this log:\n{log}");
            thread::sleep(Duration::from_millis(50));
        }
    }

    #[track_caller]
    fn wait_for_line(&self, text: &str) -> String {
        self.wait_for(|log| log.lines().find(|line| line.contains(text)).map(str::to_owned))
    }

    #[track_caller]
    fn wait_for_value(&self, path: &str, value: &str) {
        self.wait_for(|_| (self.request("GET", path, "") == (200, value.to_owned())).then_some(()));
    }

    #[track_caller]
    fn wait_for_state(&self, id: u16, state: &str) {
        let matches = |member: &Json| member["id"] == id && member["state"] == state;
        self.wait_for(|_| self.list("/members").into_iter().find(matches));
    }

    fn logged_address(&self, message: &str) -> String {
        self.wait_for_line(message).rsplit("address=").next().expect("an address").to_owned()
    }

    fn list(&self, path: &str) -> Vec<Json> {
        serde_json::from_str(&self.request("GET", path, "").1).expect("a JSON array")
    }

    fn request(&self, method: &str, path: &str, body: &str) -> (u16, String) {
        let length = body.len();
        self.send(&format!("{method} {path} HTTP/1.0\r\nHost: localhost\r\nContent-Length: {length}"), body)
    }

    fn send(&self, head: &str, body: &str) -> (u16, String) {
        let mut stream = TcpStream::connect(self.logged_address("serving HTTP")).expect("the node listens");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a valid timeout");
        stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).expect("the node reads");

        let mut response = String::new();
        stream.read_to_string(&mut response).expect("the node responds");
        let (head, body) = response.split_once("\r\n\r\n").expect("an HTTP response");
        (head[9..12].parse().expect("a status"), body.to_owned())
    }

    fn exit_code(mut self) -> Option<i32> {
        self.child.wait().expect("a child process").code()
    }
}

/// Sends SIGKILL.
impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn arguments(id: u16) -> String {
    format!("node --id {id} --listen 127.0.0.1:0 --http 127.0.0.1:0 --data-dir n{id} --key-file key")
}

#[test]
fn nodes_share_values_and_notice_crashes_and_leaves() {
    let dir = tempdir().expect("a directory");
    let first = Process::start(dir.path(), 1, "--new-cluster");
    let second = Process::join(dir.path(), 2, &first);
    let third = Process::join(dir.path(), 65_535, &second);
    let key = fs::metadata(dir.path().join("key")).expect("a key file");
    assert_eq!(key.permissions().mode() & 0o777, 0o600);

    assert_eq!(first.request("PUT", "/kv/color", "blue").0, 204);
    second.wait_for_value("/kv/1/color", "blue");
    third.wait_for_value("/kv/1/color", "blue");
    assert_eq!(second.list("/kv"), [json!({ "node": 1, "key": "color", "value": "blue" })]);
    let address = first.logged_address("started");
    assert_eq!(second.list("/members")[0], json!({ "id": 1, "address": address, "state": "alive" }));

    assert!(second.request("GET", "/metrics", "").1.contains("\nrumormill_node_keys 1\n"));

    assert_eq!(first.request("DELETE", "/kv/color", "").0, 204);
    second.wait_for(|_| (second.request("GET", "/kv/1/color", "").0 == 404).then_some(()));

    // Only a neighbor can pass this on. Until a node has had one, nobody probes it.
    assert_eq!(third.request("PUT", "/kv/last", "words").0, 204);
    first.wait_for_value("/kv/65535/last", "words");
    first.wait_for_state(65_535, "alive");
    drop(third);
    first.wait_for_state(65_535, "dead");
    second.wait_for_state(65_535, "dead");

    kill_process(Pid::from_child(&second.child), Signal::TERM).expect("the node runs");
    first.wait_for_line("node 2 has left");
    assert_eq!(second.exit_code(), Some(0));
}

#[test]
fn writes_arrive_after_restarts_with_and_without_the_data_directory() {
    let dir = tempdir().expect("a directory");
    let seed = Process::start(dir.path(), 7, "--new-cluster");

    for generation in 0..4 {
        let node = Process::join(dir.path(), 2, &seed).ready();
        node.wait_for_line(&format!("started id=2 generation={generation}"));
        assert_eq!(node.request("PUT", &format!("/kv/{generation}"), "written").0, 204);
        seed.wait_for_value(&format!("/kv/2/{generation}"), "written");
        node.wait_for_value("/kv/2/0", "written");

        drop(node);
        if generation != 1 {
            fs::remove_dir_all(dir.path().join("n2")).expect("a data directory");
        }
    }
}

/// So many deletes make the node write a compaction marker, which has a key of its own after a restart.
#[test]
fn a_restarted_node_lists_only_the_keys_of_its_user() {
    let dir = tempdir().expect("a directory");
    let seed = Process::start(dir.path(), 1, "--new-cluster");
    drop(Process::join(dir.path(), 2, &seed).ready());
    let node = Process::join(dir.path(), 2, &seed).ready();

    assert_eq!(node.request("PUT", "/kv/kept", "value").0, 204);
    for key in 0..200 {
        assert_eq!(node.request("PUT", &format!("/kv/{key}"), "value").0, 204);
        assert_eq!(node.request("DELETE", &format!("/kv/{key}"), "").0, 204);
    }
    assert_eq!(node.list("/kv"), [json!({ "node": 2, "key": "kept", "value": "value" })]);
    assert!(node.request("GET", "/metrics", "").1.contains("\nrumormill_node_keys 1\n"));
}

#[test]
fn a_seed_that_has_lost_its_members_does_not_make_a_node_reuse_its_generation() {
    let dir = tempdir().expect("a directory");
    Process::start(dir.path(), 1, "--new-cluster").wait_for_line("generation=0");
    let restarted = Process::start(dir.path(), 1, "");

    let node = Process::join(dir.path(), 2, &restarted);
    assert!(!node.wait_for_line("started").contains("generation=0"));
    restarted.wait_for_state(2, "alive");
}

#[test]
fn a_node_skips_generations_while_a_seed_is_silent() {
    let dir = tempdir().expect("a directory");
    let seed = Process::start(dir.path(), 1, "--new-cluster");
    let silent = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    let seeds = format!("--join {},{}", seed.logged_address("started"), silent.local_addr().expect("a port"));

    let _node = Process::start(dir.path(), 2, &seeds).ready();
    let generation = fs::read_to_string(dir.path().join("n2/node-2.generation")).expect("a generation file");
    assert!(generation.trim().parse::<u32>().expect("a number") > 1024, "{generation}");
}

#[test]
fn a_rolling_restart_that_waits_for_health_keeps_every_key() {
    let dir = tempdir().expect("a directory");
    let mut survivor = Process::start(dir.path(), 1, "--new-cluster");
    for key in 0..40 {
        assert_eq!(survivor.request("PUT", &format!("/kv/{key}"), &"v".repeat(60_000)).0, 204);
    }

    for id in [2, 1, 2] {
        survivor = Process::join(dir.path(), id, &survivor).ready();
        assert_eq!(survivor.list("/kv").len(), 40);
    }
}

#[test]
fn a_node_exits_when_its_id_has_a_higher_generation() {
    let dir = tempdir().expect("a directory");
    let seed = Process::start(dir.path(), 7, "--new-cluster");
    let old = Process::join(dir.path(), 2, &seed);
    seed.wait_for_state(2, "alive");
    assert!(error_message(&output(dir.path(), &arguments(2))).contains("in use by another node"));

    fs::remove_dir_all(dir.path().join("n2")).expect("a data directory");
    let new = Process::join(dir.path(), 2, &seed).ready();
    old.wait_for_line("higher generation");
    assert_eq!(old.exit_code(), Some(5));

    assert_eq!(new.request("PUT", "/kv/owner", "new").0, 204);
    seed.wait_for_value("/kv/2/owner", "new");
}

#[test]
fn a_node_with_the_wrong_key_neither_joins_nor_accepts_writes() {
    let [ours, theirs] = [(); 2].map(|()| tempdir().expect("a directory"));
    let seed = Process::start(ours.path(), 1, "--new-cluster");
    fs::write(theirs.path().join("key"), "ab".repeat(32)).expect("a key file");
    let stranger = Process::join(theirs.path(), 2, &seed);

    stranger.wait_for_line("wrong cluster key");
    assert_eq!(stranger.request("PUT", "/kv/color", "red").0, 503);
    assert_eq!(stranger.request("GET", "/health", "").0, 503);
    assert_eq!(seed.list("/members").len(), 1);
}

#[test]
fn a_key_file_may_have_a_byte_order_mark() {
    let dir = tempdir().expect("a directory");
    let seed = Process::start(dir.path(), 1, "--new-cluster").ready();
    let key = fs::read_to_string(dir.path().join("key")).expect("a key file");
    let marked = format!("\u{feff}{}\r\n", key.trim());
    for (id, bytes) in
        [(2, marked.encode_utf16().flat_map(u16::to_le_bytes).collect()), (3, marked.into_bytes())]
    {
        fs::write(dir.path().join("key"), bytes).expect("writable");
        Process::join(dir.path(), id, &seed).ready();
    }
}

#[test]
fn rejected_requests_get_an_error_status() {
    let dir = tempdir().expect("a directory");
    let node = Process::start(dir.path(), 1, "--new-cluster");
    assert_eq!(node.send("GET /kv HTTP/1.0\r\nHost: example.com", "").0, 403);
    assert_eq!(node.send("PUT /kv/a HTTP/1.0\r\nHost: localhost\r\nOrigin: http://example.com", "").0, 403);
    assert_eq!(node.request("DELETE", "/kv/a", "").0, 404);
    assert_eq!(node.request("PUT", "/kv/@shared", "").0, 400);
    assert_eq!(node.request("PUT", &format!("/kv/{}", "k".repeat(257)), "").0, 400);
    assert_eq!(node.request("PUT", "/kv/a", &"v".repeat(65_537)).0, 413);

    let largest = "v".repeat(65_536);
    for key in 0..128 {
        assert_eq!(node.request("PUT", &format!("/kv/{key}"), &largest).0, 204);
    }
    assert_eq!(node.request("PUT", "/kv/more", "v").0, 507);
    assert_eq!(node.request("PUT", "/kv/0", &largest).0, 204, "overwriting needs no extra room");
}

#[test]
fn invalid_options_are_rejected() {
    let cases = [
        ("--id 65536 --listen 127.0.0.1:0", "--id"),
        ("--id 1 --listen 0.0.0.0:7001", "--advertise"),
        ("--id 1 --listen 0.0.0.0:7001 --advertise [::1]:7001", "IP version"),
        ("--id 1 --listen 127.0.0.1:0 --http 0.0.0.0:8001", "loopback"),
        ("--id 1 --listen 127.0.0.1:0 --join localhost", "HOST:PORT"),
        ("--id 1 --listen 127.0.0.1:0 --join localhost:7001", "--new-cluster"),
        ("--id 1 --listen 127.0.0.1:0 --set network.loss=1%", "node.*"),
        ("--id 1 --listen 127.0.0.1:0 --set node.neighbors=3", "even"),
    ]
    .map(|(options, mention)| (format!("node --data-dir n --key-file key {options}"), mention));
    assert_errors("node", &cases.each_ref().map(|(line, mention)| (line.as_str(), *mention)));
}

#[test]
fn nodes_with_the_same_dictionary_read_patched_values_and_refuse_others() {
    let dir = tempdir().expect("a temporary directory");
    let dictionary = format!("--dictionary {REPOSITORY}/crates/protocols/node/tests/example.dict");
    let first =
        Process::start(dir.path(), 1, &format!("--new-cluster --set node.patches=true {dictionary}")).ready();
    let second =
        Process::start(dir.path(), 2, &format!("--join {} {dictionary}", first.logged_address("started")))
            .ready();

    let squares = String::from_iter((0..300).map(|number| format!("{} ", number * number)));
    for value in [format!("{squares}one"), format!("two{squares}"), "whole".to_owned()] {
        first.request("PUT", "/kv/k", &value);
        second.wait_for_value("/kv/1/k", &value);
        assert_eq!(second.list("/kv").len(), 1);
    }
    assert_eq!(first.request("PUT", "/kv/k%00", "forged").0, 400);

    Process::join(dir.path(), 3, &first).wait_for_line("different compression dictionary");
    first.wait_for_line("different compression dictionary");
}

#[test]
fn a_different_sync_strategy_is_logged() {
    let dir = tempdir().expect("a directory");
    let first = Process::start(dir.path(), 1, "--new-cluster --sync merkle");
    let second = Process::join(dir.path(), 2, &first).ready();

    second.wait_for_line("node 1 doesn't use this node's sync strategy `delta`");
    assert_eq!(first.request("PUT", "/kv/color", "blue").0, 204);
    second.wait_for_value("/kv/1/color", "blue");
}
