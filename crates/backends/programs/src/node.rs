//! One program instance: its process, its recipe commands, and what its log has revealed.
//!
//! A [recipe](crate::Recipe) is a TOML file that describes how to run a third-party program as a node.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, Write},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
        mpsc::{Receiver, Sender, channel},
    },
    thread,
    time::{Duration, Instant},
};

use itertools::Itertools;
use rumormill_coordinator::INITIAL_WRITE;
use rumormill_protocol::{Dot, Event, Key, NodeId, RejectReason, Time};
use smart_default::SmartDefault;
use tracing::{debug, trace};

use crate::{
    host::VirtualHost,
    line_kind::LineKind,
    log::{LogLine, LogReader},
    process::{Process, ProcessGroups, run_command},
    recipe::Recipe,
    template::Template,
    view::MemberView,
    work_dir::WorkDir,
    write_template::WriteTemplate,
};

/// Base interval between member queries.
const MEMBER_QUERY_INTERVAL: Duration = Duration::from_millis(250);

/// The query interval grows by [`MEMBER_QUERY_INTERVAL`] per this many known members.
const MEMBERS_PER_INTERVAL: u32 = 10;

/// A write that has waited for longer is rejected. Issuing it late would hide that the node can't keep up.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// Data that all nodes share.
pub(crate) struct RunContext {
    pub(crate) epoch: Instant,
    pub(crate) recipe: Arc<Recipe>,
    pub(crate) hosts: Vec<VirtualHost>,
    /// Contains a directory for each node.
    pub(crate) work_dir: WorkDir,
    pub(crate) reader: LogReader,
    pub(crate) lines: Sender<LogLine>,
    pub(crate) groups: ProcessGroups,
    /// Number of nodes that are running or yet to start.
    pub(crate) expected_nodes: AtomicUsize,
    /// Set during the measured phase to suspend member queries.
    pub(crate) is_measuring: AtomicBool,
}

impl RunContext {
    fn contact(&self, id: NodeId) -> HostContact {
        let host = &self.hosts[id.index()];
        HostContact { name: host.name.clone(), ip: host.address.to_string() }
    }

    /// Runs a recipe command on a node and returns its output. Failures are also written to the node's log.
    fn run(&self, id: NodeId, values: &Placeholders, command: &Template) -> io::Result<String> {
        let host = &self.hosts[id.index()];
        let line = values.fill(command);
        let body = values.write.as_ref().map_or(&[][..], |write| &write.body);
        trace!(node = host.name, "running {:.200}", self.reader.secrets.hide(&line));
        let response = run_command(host, Path::new(&values.directory), &values.environment, &line, body);
        if let Err(error) = &response {
            // Keep the note short, because our errors quote only the tail of the log.
            let [line, error] = [&line, &error.to_string()].map(|text| self.reader.secrets.hide(text));
            let why = error.lines().rfind(|line| !line.trim().is_empty()).unwrap_or_default();
            debug!(node = host.name, "the command \"{line:.80}\" failed: {why}");
            self.reader
                .append_note(&host.name, &format!("rumormill: the command \"{line:.80}\" failed: {why}"));
        }
        response
    }
}

/// One generation of a node.
#[derive(SmartDefault)]
pub(crate) struct ProgramNode {
    #[default(NodeId(0))]
    pub(crate) id: NodeId,
    pub(crate) generation: u32,
    pub(crate) process: Option<Process>,
    /// Whether the program accepts connections.
    pub(crate) is_ready: bool,
    /// Whether the node was told to leave, in which case its exit is expected.
    pub(crate) is_leaving: bool,
    /// When the node became ready after a restart. `None` in its first generation.
    pub(crate) restarted_at: Option<Time>,
    /// Whether the program has exited or been killed.
    pub(crate) has_ended: bool,
    /// The members to connect to, starting with the seed.
    pub(crate) peers: Vec<NodeId>,
    /// The number of writes requested of all generations.
    write_count: u64,
    /// The highest counter that any generation has logged for its own writes.
    version: u64,
    /// The size of the last value that any generation wrote to each key.
    pub(crate) value_bytes: BTreeMap<Key, usize>,
    /// The request ID of each write that this generation has yet to log, by counter.
    requested_writes: BTreeMap<u64, u64>,
    write_queue: WriteQueue,
    known_writes: BTreeSet<Dot>,
    pub(crate) view: MemberView,
}

impl ProgramNode {
    pub(crate) fn new(id: NodeId, nodes: usize) -> Self {
        Self { id, view: MemberView::new(id, nodes), ..Self::default() }
    }

    pub(crate) fn next_generation(&self, nodes: usize) -> Self {
        Self {
            generation: self.generation + 1,
            write_count: self.write_count,
            version: self.version,
            value_bytes: self.value_bytes.clone(),
            ..Self::new(self.id, nodes)
        }
    }

    /// Applies a log line about a write. Returns an event if the node did not have the write.
    ///
    /// If the program `numbers_writes` itself, its own ones are matched with our requests by their order.
    pub(crate) fn record_write(&mut self, dot: Dot, numbers_writes: bool) -> Option<Event> {
        if !self.known_writes.insert(dot) {
            return None;
        }

        let request_id = if dot.writer != self.id {
            None
        } else if !numbers_writes {
            self.requested_writes.remove(&dot.counter)
        } else if self.advance_version(dot) {
            self.requested_writes.pop_first().map(|(_, request_id)| request_id)
        } else {
            None
        };
        Some(request_id.map_or(Event::Received(dot), |request_id| Event::Wrote { request_id, dot }))
    }

    /// Returns whether `dot` is a new write of this node, rather than one that it has recovered.
    pub(crate) fn advance_version(&mut self, dot: Dot) -> bool {
        let is_new = dot.writer == self.id && dot.counter > self.version;
        if is_new {
            self.version = dot.counter;
        }
        is_new
    }

    pub(crate) fn record_rejection(&mut self, dot: Dot) -> Option<Event> {
        let request_id = self.requested_writes.remove(&dot.counter)?;
        Some(Event::Rejected { request_id, rejection: RejectReason::CommandFailed })
    }

    /// Whether the node has seen any write from `writer`.
    pub(crate) fn has_write_of(&self, writer: NodeId) -> bool {
        self.known_writes.iter().any(|dot| dot.writer == writer)
    }

    /// Writes the recipe's files and starts the program.
    pub(crate) fn start(&mut self, context: &RunContext) -> io::Result<()> {
        let recipe = &context.recipe;
        let host = &context.hosts[self.id.index()];
        let values = Placeholders::new(context, self.id, &self.peers);

        fs::create_dir_all(&values.directory)?;
        for (name, text) in &recipe.files {
            write_new(&Path::new(&values.directory).join(name), &values.fill(text))?;
        }

        let join = if self.peers.is_empty() { String::new() } else { values.fill(&recipe.join) };
        let line = format!("{} {join}", values.fill(&recipe.start).trim_end());
        let directory = Path::new(&values.directory);
        debug!(node = host.name, "starting {}", context.reader.secrets.hide(&line));
        let (process, output) = Process::start(host, directory, &values.environment, &line, &context.groups)?;
        self.process = Some(process);
        context.reader.follow(self.id, host, self.generation, output)
    }

    /// Starts the queued writes, and runs the recipe's `then` commands and [member queries](Self::query_members).
    pub(crate) fn run_post_start(&mut self, context: &Arc<RunContext>) -> io::Result<()> {
        if context.recipe.keeps_state {
            self.write_queue.open(self.write_issuer(context))?;
        }

        let mut commands = context.recipe.then.clone();
        commands.retain(|command| !self.peers.is_empty() || !command.mentions_seed());
        self.run_commands(context, commands)
    }

    /// Polls the node's member list in the background until it is complete, if the recipe has a `view`.
    pub(crate) fn query_members(&self, context: &Arc<RunContext>) -> io::Result<()> {
        self.run_commands(context, Vec::new())
    }

    fn run_commands(&self, context: &Arc<RunContext>, commands: Vec<Template>) -> io::Result<()> {
        if commands.is_empty() && context.recipe.view.is_none() {
            return Ok(());
        }

        let context = context.clone();
        let id = self.id;
        let generation = self.generation;
        let peers = self.peers.clone();
        thread::Builder::new().name("post-start".to_owned()).spawn(move || {
            let values = Placeholders::new(&context, id, &peers);
            for command in &commands {
                // A failure is logged, and shows up as the node not joining.
                let _ = context.run(id, &values, command);
            }

            let Some(view) = &context.recipe.view else { return };
            let alive = view.alive.for_node(&values.name, &values.ip);
            let mut known = 0;
            while !context.is_measuring.load(Ordering::Relaxed)
                && known < context.expected_nodes.load(Ordering::Relaxed)
            {
                let Ok(response) = context.run(id, &values, &view.ask) else { return };
                let at = Time::ZERO + context.epoch.elapsed();
                let members: BTreeSet<&str> = alive.find_all(&response).collect();
                known = members.len();
                for subject in members {
                    let line = LogLine {
                        at,
                        node: id,
                        generation,
                        line_kind: LineKind::Alive,
                        subject: subject.to_owned(),
                    };
                    let _ = context.lines.send(line);
                }

                // Each query may spawn a process, so aim for 40 per second across the cluster.
                thread::sleep(MEMBER_QUERY_INTERVAL * (1 + known as u32 / MEMBERS_PER_INTERVAL));
            }
        })?;
        Ok(())
    }

    /// Runs a recipe command in the background.
    pub(crate) fn spawn_command(&self, context: &Arc<RunContext>, command: &Template) -> io::Result<()> {
        let values = Placeholders::new(context, self.id, &self.peers);
        let context = context.clone();
        let id = self.id;
        let command = command.clone();
        thread::Builder::new()
            .name("command".to_owned())
            .spawn(move || context.run(id, &values, &command))
            .map(drop)
    }

    /// Issues a write in the background.
    pub(crate) fn write(
        &mut self,
        context: &Arc<RunContext>,
        request_id: u64,
        key: Key,
        value: &[u8],
    ) -> io::Result<()> {
        let Some(command) = &context.recipe.write else { return Ok(()) };
        self.write_count += 1;
        self.value_bytes.insert(key.clone(), value.len());
        self.requested_writes.insert(self.write_count, request_id);
        let write =
            WriteTemplate::new(Dot { writer: self.id, counter: self.write_count }, key, value, command);

        if context.recipe.keeps_state {
            self.write_queue.push(write, request_id != INITIAL_WRITE);
            return Ok(());
        }
        let issue = self.write_issuer(context);
        thread::Builder::new().name("write".to_owned()).spawn(move || issue(write, false)).map(drop)
    }

    /// Returns a function that runs the `write` command, and reports a write that fails or is overdue.
    fn write_issuer(&self, context: &Arc<RunContext>) -> impl Fn(WriteTemplate, bool) + use<> {
        // A waiting thread must not keep the namespaces and the working directory alive.
        let context = Arc::downgrade(context);
        let Self { id, generation, .. } = *self;
        let peers = self.peers.clone();

        move |write, is_overdue| {
            let Some(context) = context.upgrade() else { return };
            let Some(command) = &context.recipe.write else { return };
            let subject = write.name.clone();
            let values = Placeholders { write: Some(write), ..Placeholders::new(&context, id, &peers) };
            if is_overdue {
                context.reader.append_note(
                    &values.name,
                    "rumormill: skipped a write, because earlier ones took too long",
                );
            }
            if is_overdue || context.run(id, &values, command).is_err() {
                let at = Time::ZERO + context.epoch.elapsed();
                let _ = context.lines.send(LogLine {
                    at,
                    node: id,
                    generation,
                    line_kind: LineKind::Rejected,
                    subject,
                });
            }
        }
    }
}

/// Replaces a file without following a symlink that the program may have left there.
fn write_new(path: &Path, text: &str) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => File::create_new(path)?.write_all(text.as_bytes()),
    }
}

/// The host name and the address of a node.
struct HostContact {
    name: String,
    ip: String,
}

/// The values of placeholders for one node.
struct Placeholders {
    name: String,
    ip: String,
    /// The member that the node joins through.
    seed: Option<HostContact>,
    /// The addresses of all nodes.
    ips: String,
    index: String,
    nodes: String,
    directory: String,
    here: String,
    settings: Vec<(String, String)>,
    environment: Vec<(String, String)>,
    write: Option<WriteTemplate>,
}

impl Placeholders {
    fn new(context: &RunContext, node: NodeId, peers: &[NodeId]) -> Self {
        let HostContact { name, ip } = context.contact(node);
        let mut values = Self {
            directory: context.work_dir.path().join(&name).display().to_string(),
            name,
            ip,
            ips: context.hosts.iter().map(|host| host.address.to_string()).join(" "),
            seed: peers.first().map(|seed| context.contact(*seed)),
            index: node.0.to_string(),
            nodes: context.hosts.len().to_string(),
            here: context.recipe.here.clone(),
            settings: context
                .recipe
                .node
                .iter()
                .map(|(name, value)| (format!("node.{name}"), value.clone()))
                .collect(),
            environment: Vec::new(),
            write: None,
        };

        for (name, text) in &context.recipe.env {
            values.environment.push((name.clone(), values.fill(text)));
        }
        values
    }

    fn fill(&self, text: &Template) -> String {
        let mut values = vec![
            ("name", self.name.as_str()),
            ("ip", &self.ip),
            ("index", &self.index),
            ("nodes", &self.nodes),
            ("ips", &self.ips),
            ("dir", &self.directory),
            ("here", &self.here),
        ];

        values.extend(self.settings.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        if let Some(HostContact { name, ip }) = &self.seed {
            values.extend([("seed_name", name.as_str()), ("seed_ip", ip)]);
        }
        if let Some(WriteTemplate { key, name, payload, .. }) = &self.write {
            values.extend([("value", name.as_str()), ("payload", payload), ("key", key)]);
        }

        text.fill(&values)
    }
}

/// A write, and when it was queued unless it may wait indefinitely.
type Queued = (WriteTemplate, Option<Instant>);

/// The writes of one generation of a node. Dropping the queue cancels them.
///
/// They are issued one at a time, because an overwrite must not overtake its predecessor.
struct WriteQueue {
    sender: Arc<Sender<Queued>>,
    /// Until the node is ready.
    receiver: Option<Receiver<Queued>>,
}

impl Default for WriteQueue {
    fn default() -> Self {
        let (sender, receiver) = channel();
        Self { sender: sender.into(), receiver: Some(receiver) }
    }
}

impl WriteQueue {
    pub(crate) fn push(&self, write: WriteTemplate, is_measured: bool) {
        let may_expire = is_measured && self.receiver.is_none();
        // The thread only ends with the queue.
        let _ = self.sender.send((write, may_expire.then(Instant::now)));
    }

    /// Starts a thread that passes each write to `issue`, along with whether it is overdue.
    pub(crate) fn open(&mut self, issue: impl Fn(WriteTemplate, bool) + Send + 'static) -> io::Result<()> {
        let Some(receiver) = self.receiver.take() else { return Ok(()) };
        let queue = Arc::downgrade(&self.sender);
        let thread = thread::Builder::new().name("writes".to_owned()).spawn(move || {
            for (write, queued_at) in receiver.iter().take_while(|_| queue.strong_count() > 0) {
                issue(write, queued_at.is_some_and(|at| at.elapsed() > MAX_WAIT));
            }
        });
        thread.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writing_recipe_files_does_not_follow_symlinks() {
        let work_dir = tempfile::tempdir().expect("a temporary directory");
        let [target, file] = ["target", "conf"].map(|name| work_dir.path().join(name));
        fs::write(&target, "mine").expect("writable");
        std::os::unix::fs::symlink(&target, &file).expect("writable");
        write_new(&file, "new").expect("writable");
        let read = [&target, &file].map(|path| fs::read_to_string(path).expect("file should exist"));
        assert_eq!(read, ["mine", "new"]);
    }

    #[test]
    fn a_restarted_node_receives_its_earlier_writes() {
        let [old, new] = [1, 2].map(|counter| Dot { writer: NodeId(0), counter });
        let wrote = |dot: Dot| Some(Event::Wrote { request_id: dot.counter, dot });
        let mut node = ProgramNode::new(NodeId(0), 3);
        node.requested_writes.insert(old.counter, old.counter);
        assert_eq!([node.record_write(old, false), node.record_write(old, false)], [wrote(old), None]);
        let mut node = node.next_generation(3);
        node.requested_writes.insert(new.counter, new.counter);
        assert_eq!(node.record_write(old, false), Some(Event::Received(old)));
        assert_eq!(node.record_write(new, false), wrote(new));
    }
}
