//! The `--watch` server, as a browser sees it.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::TcpStream,
    path::Path,
    process::{Child, Stdio},
    thread,
    time::Duration,
};

use serde_json::Value;

use crate::support::{command, run_directory};

/// A running `--watch` command, which is killed when dropped.
struct Page {
    process: Child,
    /// The host and port.
    address: String,
}

impl Drop for Page {
    fn drop(&mut self) {
        // This fails harmlessly if the process has already exited.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Page {
    fn open(dir: &Path, arguments: &str) -> Self {
        let mut process = command(dir, arguments)
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the binary runs");

        let mut stderr = BufReader::new(process.stderr.take().expect("stderr is piped"));
        let line = stderr.by_ref().lines().map_while(Result::ok).find(|line| line.contains("http://"));
        let address = line.expect("a URL").split('/').nth(2).expect("an address").to_owned();
        // A full pipe would block the run.
        thread::spawn(move || io::copy(&mut stderr, &mut io::sink()));
        Self { process, address }
    }

    fn get(&self, path: &str) -> String {
        let (status, body) = self.request(path, &self.address);
        assert_eq!(status, "200", "{path}");
        body
    }

    /// Returns the response's status and body after checking its security headers.
    fn request(&self, path: &str, host: &str) -> (String, String) {
        let mut stream = TcpStream::connect(&self.address).expect("the server is listening");
        write!(stream, "GET {path} HTTP/1.0\r\nHost: {host}\r\n\r\n").expect("the request is sent");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("text");

        let (head, body) = response.split_once("\r\n\r\n").expect("a head and a body");
        for header in
            ["content-security-policy: default-src 'self'", "frame-ancestors 'none'", "x-frame-options: DENY"]
        {
            assert!(head.lines().any(|line| line.contains(header)), "{head}");
        }
        (head.split(' ').nth(1).expect("a status").to_owned(), body.to_owned())
    }
}

/// The number of changes of a kind, such as 3 for the arrival of a write.
fn count(messages: &[Value], kind: u64) -> usize {
    let changes = messages.iter().filter_map(|message| message["changes"].as_array()).flatten();
    changes.filter(|change| change[1] == kind).count()
}

#[test]
fn late_browsers_get_the_whole_run_and_nothing_is_saved() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let arguments =
        "run --preset writes -n 5 -d 4s --clock real --set phases.warm_up=100ms --watch --out saved";
    let mut page = Page::open(dir.path(), arguments);
    assert!(page.get("/").contains("<title>"));
    assert_eq!(page.request("/none.js", &page.address).0, "404");
    assert_eq!(page.request("/changes", "example.com").0, "403");

    while !page.get("/metrics").contains("rumormill_nodes_up") {
        thread::sleep(Duration::from_millis(50));
    }
    assert_eq!(page.get("/variant"), "1");
    let changes = thread::scope(|scope| {
        let second_tab = scope.spawn(|| page.get("/changes"));
        let changes = page.get("/changes");
        assert_eq!(second_tab.join().expect("the request succeeds"), changes);
        changes
    });

    let messages: Vec<Value> =
        changes.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    assert_eq!(messages[0]["outline"]["real_time"], true);
    let wrote = count(&messages, 2);
    let received = count(&messages, 3);
    assert!(wrote > 0, "{received} of {wrote}");
    assert_eq!(received, 4 * wrote, "{received} of {wrote}");

    page.process.wait().expect("it was started");
    assert!(TcpStream::connect(&page.address).is_err(), "the server ends with the run");
    let saved = run_directory(&dir.path().join("saved"));
    assert!(!saved.join("logs").exists());
    assert!(!saved.join("logs.new").exists());
}
