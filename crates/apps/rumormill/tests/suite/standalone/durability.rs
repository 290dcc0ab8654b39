//! A node keeps the writes that it has acknowledged.

use std::{fs, path::Path, thread};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::tempdir;

use super::{Process, arguments};
use crate::{
    common::Json,
    support::{error_message, output},
};

const KEYS_FILE: &str = "n2/node-2.keys";

impl Process {
    #[track_caller]
    fn put(&self, key: &str, value: &str) {
        assert_eq!(self.request("PUT", &format!("/kv/{key}"), value).0, 204);
    }

    #[track_caller]
    fn delete(&self, key: &str) {
        assert_eq!(self.request("DELETE", &format!("/kv/{key}"), "").0, 204);
    }

    /// The whole replica, as sorted `key=value` pairs.
    fn contents(&self) -> String {
        let pair = |row: &Json| format!("{}={}", row["key"].text(), row["value"].text());
        let mut pairs: Vec<String> = self.list("/kv").iter().map(pair).collect();
        pairs.sort();
        pairs.join(" ")
    }

    #[track_caller]
    fn wait_for_contents(&self, expected: &str) {
        self.wait_for(|_| (self.contents() == expected).then_some(()));
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).expect("the node runs");
    }
}

/// Starts a seed, and a node whose three keys it has.
fn pair(dir: &Path, seed_options: &str) -> (Process, Process) {
    let seed = Process::start(dir, 1, &format!("--new-cluster {seed_options}"));
    let node = Process::join(dir, 2, &seed).ready();
    for key in ["changed", "deleted", "kept"] {
        node.put(key, "old");
    }
    seed.wait_for_contents("changed=old deleted=old kept=old");
    (seed, node)
}

fn make_changes(node: &Process) {
    node.put("added", "new");
    node.put("changed", "new");
    node.delete("deleted");
}

const CHANGED: &str = "added=new changed=new kept=old";

#[test]
fn writes_that_never_spread_survive_a_crash() {
    let dir = tempdir().expect("a directory");
    let (seed, node) = pair(dir.path(), "");
    seed.signal(Signal::STOP);
    make_changes(&node);
    drop(node);
    seed.signal(Signal::CONT);

    let node = Process::join(dir.path(), 2, &seed).ready();
    assert_eq!(node.contents(), CHANGED);
    seed.wait_for_contents(CHANGED);
}

#[test]
fn keys_return_after_they_have_expired() {
    let dir = tempdir().expect("a directory");
    let (seed, node) = pair(dir.path(), "--set node.expire_after=1s");
    make_changes(&node);
    node.signal(Signal::INT);
    assert_eq!(node.exit_code(), Some(0));
    seed.wait_for_contents("");

    let join = format!("--join {} --set node.expire_after=1s", seed.logged_address("started"));
    let _node = Process::start(dir.path(), 2, &join).ready();
    seed.wait_for_contents(CHANGED);
}

#[test]
fn concurrent_writes_survive_a_restart_of_the_whole_cluster() {
    let dir = tempdir().expect("a directory");
    let node = Process::start(dir.path(), 2, "--new-cluster");
    thread::scope(|scope| {
        for client in 0..16 {
            let node = &node;
            scope.spawn(move || {
                for round in 0..10 {
                    node.put("shared", &format!("{client}.{round}"));
                    node.put(&format!("own{client}"), &round.to_string());
                    node.put(&format!("brief{client}"), "value");
                    node.delete(&format!("brief{client}"));
                }
            });
        }
    });
    let before = node.contents();
    assert_eq!(before.matches("=9").count(), 16 + usize::from(before.contains("shared=9")));
    drop(node);

    assert_eq!(Process::start(dir.path(), 2, "").ready().contents(), before);
}

/// The first release stored only the generation.
#[test]
fn a_released_directory_adopts_its_keys_and_then_keeps_them() {
    let dir = tempdir().expect("a directory");
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/0.1.0/node");
    fs::copy(released.join("cluster.key"), dir.path().join("key")).expect("a key file");
    let (seed, node) = pair(dir.path(), "");
    drop(node);
    fs::remove_file(dir.path().join(KEYS_FILE)).expect("a file of keys");
    fs::copy(released.join("node-2.generation"), dir.path().join("n2/node-2.generation")).expect("a copy");

    let node = Process::join(dir.path(), 2, &seed).ready();
    node.wait_for_line("started id=2 generation=2");
    drop((seed, node));
    assert_eq!(Process::start(dir.path(), 2, "").ready().contents(), "changed=old deleted=old kept=old");
}

#[test]
fn a_released_file_of_keys_opens() {
    let dir = tempdir().expect("a directory");
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/22eeb476/node");
    fs::create_dir(dir.path().join("n2")).expect("writable");
    for (name, copy) in
        [("cluster.key", "key"), ("node-2.generation", "n2/node-2.generation"), ("node-2.keys", KEYS_FILE)]
    {
        fs::copy(released.join(name), dir.path().join(copy)).expect("a copy");
    }

    let node = Process::start(dir.path(), 2, "").ready();
    node.wait_for_line("started id=2 generation=2");
    assert_eq!(node.contents(), CHANGED);
}

#[test]
fn a_stale_file_never_replaces_newer_writes() {
    for misses_generation in [false, true] {
        let dir = tempdir().expect("a directory");
        let (seed, mut node) = pair(dir.path(), "");
        let backup = fs::read(dir.path().join(KEYS_FILE)).expect("a file of keys");
        if misses_generation {
            drop(node);
            node = Process::join(dir.path(), 2, &seed).ready();
        }
        make_changes(&node);
        seed.wait_for_contents(CHANGED);
        drop(node);

        fs::write(dir.path().join(KEYS_FILE), backup).expect("writable");
        let node = Process::join(dir.path(), 2, &seed).ready();
        assert_eq!(node.contents(), CHANGED);
        assert_eq!(dir.path().join("n2/node-2.keys.0.stale").exists(), misses_generation);
    }
}

#[track_caller]
fn assert_out_of_date(node: Process) {
    node.wait_for_line("data directory n2 is out of date");
    node.wait_for_line("--trust-data-dir");
    assert_eq!(node.exit_code(), Some(2));
}

/// The node runs once with an empty directory, and then gets its own back.
#[test]
fn a_directory_that_missed_a_generation_is_refused_until_it_is_trusted() {
    let dir = tempdir().expect("a directory");
    let dir = dir.path();
    let (seed, node) = pair(dir, "");
    drop(node);
    fs::rename(dir.join("n2"), dir.join("real")).expect("a directory");
    make_changes(&Process::join(dir, 2, &seed).ready());
    let node = Process::join(dir, 2, &seed).ready();
    seed.wait_for_contents(CHANGED);
    drop(node);
    fs::remove_dir_all(dir.join("n2"))
        .and_then(|()| fs::rename(dir.join("real"), dir.join("n2")))
        .expect("writable");

    for _ in 0..4 {
        assert_out_of_date(Process::join(dir, 2, &seed));
    }
    // By now, that doesn't depend on a peer.
    assert_out_of_date(Process::start(dir, 2, ""));

    let join = format!("--join {} --trust-data-dir", seed.logged_address("started"));
    let trusted = Process::start(dir, 2, &join).ready();
    let merged = "added=new changed=old deleted=old kept=old";
    assert_eq!(trusted.contents(), merged);
    seed.wait_for_contents(merged);
    drop(trusted);
    assert_eq!(Process::join(dir, 2, &seed).ready().contents(), merged);
}

#[test]
fn a_locked_file_is_not_called_damaged() {
    let dir = tempdir().expect("a directory");
    Process::start(dir.path(), 2, "--new-cluster").put("key", "value");
    let file = fs::File::open(dir.path().join(KEYS_FILE)).expect("a file of keys");
    file.lock_shared().expect("the node has exited");

    let message = error_message(&output(dir.path(), &arguments(2)));
    assert!(message.contains("already open") && !message.contains("hint"), "{message}");
    drop(file);
    Process::start(dir.path(), 2, "").wait_for_line("started id=2 generation=1");
}

/// Starts node 2 with this file of keys, which it must refuse.
fn assert_refused(dir: &Path, keys_file: &[u8], problem: &str) {
    fs::write(dir.join(KEYS_FILE), keys_file).expect("writable");
    let node = Process::start(dir, 2, "");
    let log = node.wait_for(|log| log.contains("hint: ").then(|| log.to_owned()));
    assert!(log.starts_with(&format!("error: {KEYS_FILE} {problem}\n")), "{log}");
    assert_eq!(node.exit_code(), Some(2));
}

#[test]
fn a_damaged_file_is_an_error_after_a_leave_and_after_a_crash() {
    for signal in [Signal::TERM, Signal::KILL] {
        let dir = tempdir().expect("a directory");
        let node = Process::start(dir.path(), 2, "--new-cluster");
        node.put("key", "an older value");
        node.put("key", "a value to damage");
        node.signal(signal);
        node.exit_code();

        let whole = fs::read(dir.path().join(KEYS_FILE)).expect("a file of keys");
        let mut changed = whole.clone();
        for start in (0..whole.len()).filter(|start| whole[*start..].starts_with(b"a value to damage")) {
            changed[start] ^= 1;
        }
        let mut zeroed = whole.clone();
        zeroed[4096..].fill(0);

        for damaged in [&changed, &zeroed, &whole[..5000], &whole[..100], &[]] {
            assert_refused(dir.path(), damaged, "is damaged");
        }
    }
}

#[test]
fn the_file_of_another_node_is_an_error() {
    let dir = tempdir().expect("a directory");
    drop(pair(dir.path(), ""));
    let foreign = fs::read(dir.path().join("n1/node-1.keys")).expect("a file of keys");
    assert_refused(dir.path(), &foreign, "holds the keys of node 1");
}
