//! The `--watch` server, as a browser sees it.

use std::{
    fs,
    io::{self, BufRead, BufReader, Read, Write},
    net::TcpStream,
    path::Path,
    process::{Child, Stdio},
    thread,
    time::Duration,
};

use rumormill_results::{Run, metric};

use crate::{
    measured::Measured,
    support::{command, read_json, run_directory},
};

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

/// Starts a command that is far too long to finish, and waits until its page contains all `texts`.
fn wait_for_page(arguments: &str, texts: &[&str]) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let page = Page::open(dir.path(), arguments);
    let has_texts = |html: String| texts.iter().all(|text| html.contains(text));
    assert!((0..300).any(|_| has_texts(page.get("/update"))), "{}", page.get("/"));
}

#[test]
fn parallel_runs_have_a_track_per_variant() {
    let arguments = "compare --sync digest,delta --on sim -n 200 -d 8h --repetitions 1 --jobs 2 --watch";
    wait_for_page(arguments, &["<progress", "digest, seed 1</button>", "delta, seed 1</button>"]);
}

#[test]
fn a_finished_variant_shows_what_it_measured() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    // The real nodes keep the page open long after the simulations have finished.
    let page = Page::open(
        dir.path(),
        "run -n 3 -d 10m --rate 1 --sync digest,delta --on sim,local --clock real --jobs 1 --watch --out out",
    );
    let files = ["digest", "delta"].map(|name| dir.path().join(format!("out/{name}-on=sim-r1/result.json")));
    while !files.iter().all(|file| file.exists()) {
        page.get("/update");
        thread::sleep(Duration::from_millis(50));
    }

    // One of the variants has moved on to its next run.
    let bandwidths =
        files.map(|file| metric::BANDWIDTH.unit.show(read_json::<Run>(&file).number(metric::BANDWIDTH)));
    let html = page.get("/update");
    assert!(html.contains(">finished run<"), "{html}");
    assert!(bandwidths.iter().any(|bandwidth| html.contains(&format!(">{bandwidth}<"))), "{html}");
}

#[test]
#[ignore = "slow: runs a whole load test"]
fn a_load_test_charts_its_steps_as_they_finish() {
    let arguments = "load --on sim -n 3,300 -d 10s --set network.rate=300kbit --watch";
    wait_for_page(arguments, &["RUNNING", r#"data-chart="load-latency""#, r#"data-chart="timeline""#]);
}

#[test]
fn the_server_has_metrics_and_rejects_other_hosts() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let page = Page::open(dir.path(), "run --preset writes -n 5 -d 10m --clock real --watch");
    assert_eq!(page.request("/none.js", &page.address).0, "404");
    assert_eq!(page.request("/update", "example.com").0, "403");

    while !page.get("/metrics").contains(r#"rumormill_nodes_up{scenario="writes",variant="delta"} 5"#) {
        thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn a_stalled_browser_neither_blocks_nor_changes_a_run() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let arguments = "run --on sim -n 50 -d 60s --repetitions 1";
    let unwatched =
        command(dir.path(), &format!("{arguments} --out plain")).output().expect("the binary runs");
    assert!(unwatched.status.success());

    let mut page = Page::open(dir.path(), &format!("{arguments} --watch --out watched"));
    // The responses overflow the socket's buffers, because nothing reads them.
    let requests = format!("GET / HTTP/1.1\r\nHost: {}\r\n\r\n", page.address).repeat(500);
    let _browser = TcpStream::connect(&page.address)
        .and_then(|mut stream| stream.write_all(requests.as_bytes()).map(|()| stream));
    assert!(page.process.wait().expect("it was started").success());

    let [plain, watched] = ["plain", "watched"].map(|name| {
        let json =
            fs::read_to_string(run_directory(&dir.path().join(name)).join("result.json")).expect("a result");
        json.lines().find(|line| line.contains("event_hash")).expect("a hash").to_owned()
    });
    assert_eq!(plain, watched);
}
