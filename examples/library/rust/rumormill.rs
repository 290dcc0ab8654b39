//! An adapter that runs an unmodified Rust library under rumormill, in virtual time. Copy this file next to
//! your main file. Requires 64-bit Linux.
//!
//! ```ignore
//! mod rumormill;
//!
//! fn main() {
//!     rumormill::run(Duration::from_secs(30), member);
//! }
//!
//! /// A node, from its start to its crash.
//! async fn member(node: rumormill::NodeHandle) { ... }
//! ```
//!
//! Each node has its own tokio runtime, and all of them share one thread. This file overrides libc's
//! `clock_gettime`, `getrandom` and `epoll_wait`, so the clock is frozen while a node runs and then jumps to
//! the next timer. Nodes must not block on files, real sockets or other threads.
#![allow(dead_code, reason = "a library does not need all methods")]

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::c_void,
    fmt::Display,
    io, mem,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    panic, process,
    str::FromStr,
    sync::{
        Arc, Mutex,
        atomic::{AtomicI32, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use base64::{Engine, prelude::BASE64_STANDARD};
use tokio::{
    runtime::{Builder, Runtime},
    sync::{Notify, mpsc},
};

#[cfg(not(all(target_os = "linux", target_pointer_width = "64")))]
compile_error!("this file replaces functions of 64-bit Linux");

/// Provides one node's network access and reports its events to rumormill.
#[derive(Clone)]
pub struct NodeHandle {
    pub id: usize,
    /// The number of times this node has restarted.
    pub generation: u32,
    /// The nodes to join through.
    pub seeds: Vec<usize>,
    packets: Arc<Queue<(usize, Vec<u8>)>>,
    commands: Arc<Queue<UserCommand>>,
}

/// A command from the workload.
pub enum UserCommand {
    /// Write a value. When it arrives, each peer calls [`NodeHandle::received`] or [`NodeHandle::applied`]
    /// with this node's ID and `count`.
    Put { count: u64, key: String, value: Vec<u8> },
    /// Leave the cluster gracefully.
    Leave,
}

impl NodeHandle {
    /// Sends a datagram. `cause` labels it in the bandwidth breakdown, for example as `probe`, `ack`,
    /// `updates`, `delta`, `heartbeat` or `other`.
    pub fn send(&self, to: usize, data: &[u8], cause: &str) {
        if to == self.id {
            self.packets.put((to, data.to_vec()));
        } else {
            self.say("packet", to, format_args!(" {cause} {}", BASE64_STANDARD.encode(data)));
        }
    }

    /// Waits for the next datagram and returns its sender and payload.
    pub async fn receive(&self) -> (usize, Vec<u8>) {
        self.packets.next().await
    }

    /// Waits for the next command.
    pub async fn command(&self) -> UserCommand {
        self.commands.next().await
    }

    /// Reports a member as alive. Call this for every status change and every new generation.
    pub fn alive(&self, member: usize, generation: u32) {
        self.say("alive", member, format_args!(" {generation}"));
    }

    /// Reports a member as suspected.
    pub fn suspected(&self, member: usize) {
        self.say("suspected", member, "");
    }

    /// Reports a member as dead.
    pub fn dead(&self, member: usize) {
        self.say("dead", member, "");
    }

    /// Reports that a member has left gracefully.
    pub fn left(&self, member: usize) {
        self.say("left", member, "");
    }

    /// Reports the arrival of another node's write. Pass the value as it arrived, because rumormill compares
    /// its checksum with that of the written one.
    pub fn received(&self, writer: usize, count: u64, value: &[u8]) {
        self.say("received", writer, format_args!(" {count} {}", crc32fast::hash(value)));
    }

    /// Reports that this node has a write and all earlier ones from the same writer. `value` is `None` if a
    /// later write has superseded it.
    pub fn applied(&self, writer: usize, count: u64, value: Option<&[u8]>) {
        let checksum = value.map(|value| format!(" {}", crc32fast::hash(value))).unwrap_or_default();
        self.say("applied", writer, format_args!(" {count}{checksum}"));
    }

    /// Reports that this node no longer has a write. Call `received` if it comes back. Requires
    /// [`reports_lost`].
    pub fn lost(&self, writer: usize, count: u64) {
        self.say("lost", writer, format_args!(" {count}"));
    }

    fn say(&self, what: &str, other: usize, rest: impl Display) {
        SAID.lock().unwrap().push_str(&format!("{what} {} {other}{rest}\n", self.id));
    }
}

/// The address of a node.
pub fn address(id: usize) -> SocketAddr {
    let [.., high, middle, low] = id.to_be_bytes();
    (Ipv4Addr::new(10, high, middle, low), 7946).into()
}

/// The node with this address.
pub fn node_at(address: SocketAddr) -> usize {
    let IpAddr::V4(ip) = address.ip() else { panic!("{address} is no address of a node") };
    (ip.to_bits() & 0xff_ffff) as usize
}

/// Reads a `[node]` setting from the scenario, falling back to `default`.
pub fn setting<T: FromStr<Err: Display>>(key: &'static str, default: T) -> T {
    if KNOWN.lock().unwrap().insert(key) {
        println!("reads {key}");
    }
    let settings = SETTINGS.lock().unwrap();
    let Some(text) = settings.get(key) else { return default };
    text.parse().unwrap_or_else(|error| fail(&format!("node.{key} = {text}: {error}")))
}

/// Like [`setting`], for a duration such as "500ms".
pub fn duration(key: &'static str, default: Duration) -> Duration {
    setting::<humantime::Duration>(key, default.into()).into()
}

/// Declares that nodes never report an event, such as "suspected", so that results omit its metrics instead
/// of showing 0. Call this before [`run`].
pub fn lacks(word: &str) {
    println!("lacks {word}");
}

/// Declares that nodes call [`NodeHandle::lost`]. Call this before [`run`].
pub fn reports_lost() {
    println!("reports lost");
}

/// Declares that the nodes are a key-value store. Call this before [`run`].
pub fn keeps_state() {
    println!("keeps state");
}

/// Exits with an error message, which rumormill displays.
pub fn fail(text: &str) -> ! {
    eprintln!("{text}");
    process::exit(2)
}

struct Queue<T>(mpsc::UnboundedSender<T>, tokio::sync::Mutex<mpsc::UnboundedReceiver<T>>);

impl<T> Queue<T> {
    fn new() -> Arc<Self> {
        let (sender, receiver) = mpsc::unbounded_channel();
        Arc::new(Self(sender, receiver.into()))
    }

    fn put(&self, value: T) {
        let _ = self.0.send(value);
    }

    async fn next(&self) -> T {
        self.1.lock().await.recv().await.expect("the queue has a sender")
    }
}

static SETTINGS: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());
/// The settings that the library has looked up.
static KNOWN: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
/// Buffered output for rumormill.
static SAID: Mutex<String> = Mutex::new(String::new());

/// Nanoseconds since the Unix epoch. Runs begin in December 2025.
static NOW: AtomicU64 = AtomicU64::new(1_766_448_000_000_000_000);
static RANDOM: AtomicU64 = AtomicU64::new(0);
/// Milliseconds until the current node's next timer, or negative if it has none.
static TIMEOUT: AtomicI32 = AtomicI32::new(0);
/// Notified when the runtime goes idle, which ends [`Process::step`].
static WAITED: Notify = Notify::const_new();

/// In a warm boot, node 0 starts at a random time within this period and the others within the next. Many
/// libraries run timers at fixed intervals from startup, so a simultaneous start would put them in lockstep.
const BOOT_START: Duration = Duration::from_secs(10);

/// The maximum random startup delay for a node that joins later, which mimics process startup.
const PROCESS_START: Duration = Duration::from_millis(100);

/// A running node.
struct Process {
    node: NodeHandle,
    runtime: Runtime,
    starts: u64,
    /// The time of the next timer or input.
    wakes: u64,
    is_paused: bool,
}

impl Process {
    /// Runs the node until all its tasks are idle.
    fn step(&mut self) {
        self.runtime.block_on(WAITED.notified());
        let timeout = u64::try_from(TIMEOUT.load(Relaxed));
        self.wakes = timeout.map_or(u64::MAX, |milliseconds| now() + milliseconds * 1_000_000);
    }
}

/// Serves nodes until rumormill exits. `member` runs one node, and a crash drops its future and runtime.
///
/// For a warm boot, the initial nodes first join through node 0 and run unmeasured for `boot`, which the
/// `node.boot` setting overrides.
pub fn run<F>(boot: Duration, member: impl Fn(NodeHandle) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    // tokio would catch a task's panic, and the node would just go silent.
    panic::set_hook(Box::new(|panic| fail(&panic.to_string())));
    let mut nodes = BTreeMap::new();
    let mut begin = None;
    for line in io::stdin().lines() {
        let line = line.expect("rumormill writes text");
        let words: Vec<&str> = line.split(' ').collect();
        // Complete the warm boot before anything else happens.
        if begin.is_none() && matches!(*words, ["run", _] | ["start", _, _, _, "join", ..]) {
            boot_all(&mut nodes, duration("boot", boot));
            begin = Some(now());
        }
        match *words {
            ["set", key, ..] => drop(SETTINGS.lock().unwrap().insert(key.to_owned(), words[2..].join(" "))),
            ["start", id, generation, seed, how, ref known @ ..] => {
                RANDOM.store(number(seed), Relaxed);
                let id = number(id) as usize;
                let (seeds, wait) = match (how, id) {
                    ("warm", 0) => (Vec::new(), BOOT_START.mul_f64(fraction())),
                    ("warm", _) => (vec![0], BOOT_START.mul_f64(1.0 + fraction())),
                    _ => (
                        known.iter().map(|seed| number(seed) as usize).collect(),
                        PROCESS_START.mul_f64(fraction()),
                    ),
                };
                let mut builder = Builder::new_current_thread();
                let runtime =
                    builder.enable_all().on_thread_unpark(|| WAITED.notify_waiters()).build().unwrap_or_else(
                        |error| fail(&format!("node {id} needs three file descriptors: {error}")),
                    );
                let node = NodeHandle {
                    id,
                    generation: number(generation) as u32,
                    seeds,
                    packets: Queue::new(),
                    commands: Queue::new(),
                };
                runtime.spawn(member(node.clone()));
                let starts = now() + wait.as_nanos() as u64;
                nodes.insert(id, Process { node, runtime, starts, wakes: starts, is_paused: false });
            }
            ["run", end] => {
                let begin = begin.expect("the nodes have booted");
                run_until(&mut nodes, begin + number(end));
                let said = mem::take(&mut *SAID.lock().unwrap());
                println!("{said}at {}", now() - begin);
            }
            ["stop", id] => drop(nodes.remove(&(number(id) as usize))),
            [what @ ("packet" | "put" | "leave" | "pause" | "resume"), id, ref rest @ ..] => {
                tell(&mut nodes, what, id, rest);
            }
            _ => {}
        }
    }
}

fn now() -> u64 {
    NOW.load(Relaxed)
}

fn number(word: &str) -> u64 {
    word.parse().expect("a number")
}

/// Passes an input to a node.
fn tell(nodes: &mut BTreeMap<usize, Process>, what: &str, id: &str, rest: &[&str]) {
    let Some(process) = nodes.get_mut(&(number(id) as usize)) else { return };
    // Empty data is omitted from the line.
    let data = |index| BASE64_STANDARD.decode(rest.get(index).unwrap_or(&"")).expect("base64");
    match what {
        "packet" => process.node.packets.put((number(rest[0]) as usize, data(1))),
        "put" => process.node.commands.put(UserCommand::Put {
            count: number(rest[0]),
            key: rest[1].to_owned(),
            value: data(2),
        }),
        "leave" => process.node.commands.put(UserCommand::Leave),
        "pause" => process.is_paused = true,
        "resume" => {
            // Linux interrupts `epoll_wait` when a process resumes, so tokio fires its timers before it reads
            // packets.
            process.is_paused = false;
            while process.wakes <= now() {
                process.step();
            }
        }
        _ => {}
    }
    process.wakes = process.wakes.min(process.starts.max(now()));
}

/// Runs the warm boot for `duration`, delivering datagrams instantly.
fn boot_all(nodes: &mut BTreeMap<usize, Process>, duration: Duration) {
    if nodes.is_empty() {
        return;
    }
    let end = now() + duration.as_nanos() as u64;
    while now() < end {
        run_until(nodes, end);
        for line in mem::take(&mut *SAID.lock().unwrap()).lines() {
            if let ["packet", from, to, _, data] = *line.split(' ').collect::<Vec<_>>() {
                tell(nodes, "packet", to, &[from, data]);
            }
        }
    }
    // rumormill itself consumes `period`.
    let known = KNOWN.lock().unwrap();
    let is_unknown = |key: &&String| *key != "period" && !known.contains(key.as_str());
    if let Some(key) = SETTINGS.lock().unwrap().keys().find(is_unknown) {
        fail(&format!("the library does not know the key node.{key}"));
    }
}

/// Advances the clock until a node produces output or the time reaches `end`.
fn run_until(nodes: &mut BTreeMap<usize, Process>, end: u64) {
    loop {
        let now = now();
        let next =
            nodes.values_mut().filter(|process| !process.is_paused).min_by_key(|process| process.wakes);
        let next = next.filter(|process| process.wakes <= end);
        if next.as_ref().is_none_or(|process| process.wakes > now) && !SAID.lock().unwrap().is_empty() {
            return;
        }
        let Some(process) = next else { return NOW.store(end, Relaxed) };
        NOW.store(process.wakes.max(now), Relaxed);
        process.step();
    }
}

/// The next random number (SplitMix64).
fn random() -> u64 {
    const STEP: u64 = 0x9e37_79b9_7f4a_7c15;
    let mut z = RANDOM.fetch_add(STEP, Relaxed).wrapping_add(STEP);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// A random number from 0 to 1.
fn fraction() -> f64 {
    random() as f64 / u64::MAX as f64
}

/// Replaces OS randomness, which determines `HashMap` order and the `rand` crate's seeds.
#[unsafe(no_mangle)]
extern "C" fn getrandom(buffer: *mut u8, length: usize, _flags: u32) -> isize {
    for index in 0..length {
        // SAFETY: the caller owns a buffer of this length.
        unsafe { buffer.add(index).write(random() as u8) };
    }
    length as isize
}

/// Replaces all clocks.
#[unsafe(no_mangle)]
extern "C" fn clock_gettime(_clock: i32, time: *mut [i64; 2]) -> i32 {
    let now = now().cast_signed();
    // SAFETY: the caller passes a valid `timespec`.
    unsafe { time.write([now / 1_000_000_000, now % 1_000_000_000]) };
    0
}

/// Captures a runtime's next timeout instead of blocking.
#[unsafe(no_mangle)]
extern "C" fn epoll_wait(_epoll: i32, _events: *mut c_void, _count: i32, timeout: i32) -> i32 {
    TIMEOUT.store(timeout, Relaxed);
    0
}
