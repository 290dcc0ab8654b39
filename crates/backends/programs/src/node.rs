//! One program instance: its process, its recipe commands, and what its log has revealed.
//!
//! A [recipe](crate::Recipe) is a TOML file that describes how to run a third-party program as a node.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{self, Write},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
        mpsc::Sender,
    },
    thread,
    time::{Duration, Instant},
};

use rumormill_protocol::{Dot, Event, NodeId, Time};
use tracing::debug;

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
        let response = run_command(host, Path::new(&values.directory), &values.environment, &line);
        if let Err(error) = &response {
            // Keep the note short, because our errors quote only the tail of the log.
            let error = error.to_string();
            let why = error.lines().rfind(|line| !line.trim().is_empty()).unwrap_or_default();
            debug!(node = host.name, "the command \"{line:.80}\" failed: {why}");
            self.reader
                .append_note(&host.name, &format!("rumormill: the command \"{line:.80}\" failed: {why}"));
        }
        response
    }
}

/// One generation of a node.
pub(crate) struct ProgramNode {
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
    /// Copies of writes that it has received.
    pub(crate) copies: u64,
    /// Writes issued to this generation, as opposed to earlier ones that peers may send back.
    pub(crate) requested_writes: BTreeSet<u64>,
    known_writes: BTreeSet<Dot>,
    pub(crate) view: MemberView,
}

impl ProgramNode {
    pub(crate) fn new(id: NodeId, nodes: usize) -> Self {
        Self {
            id,
            generation: 0,
            process: None,
            is_ready: false,
            is_leaving: false,
            restarted_at: None,
            has_ended: false,
            peers: Vec::new(),
            copies: 0,
            requested_writes: BTreeSet::new(),
            known_writes: BTreeSet::new(),
            view: MemberView::new(id, nodes),
        }
    }

    pub(crate) fn next_generation(&self, nodes: usize) -> Self {
        Self { generation: self.generation + 1, copies: self.copies, ..Self::new(self.id, nodes) }
    }

    /// Applies a log line about a write. Returns an event if the node did not have the write.
    pub(crate) fn record_write(&mut self, dot: Dot) -> Option<Event> {
        let is_own = dot.writer == self.id && self.requested_writes.contains(&dot.counter);
        let event = if is_own { Event::Wrote { request_id: dot.counter, dot } } else { Event::Received(dot) };
        self.known_writes.insert(dot).then_some(event)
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
        let (process, output) = Process::start(host, directory, &values.environment, &line, &context.groups)?;
        self.process = Some(process);
        context.reader.follow(self.id, host, self.generation, output)
    }

    /// Runs the recipe's `then` commands, followed by [member queries](Self::query_members).
    pub(crate) fn run_post_start(&self, context: &Arc<RunContext>) -> io::Result<()> {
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

    /// Runs a recipe command in the background. If it fails, `write` counts as rejected.
    pub(crate) fn spawn_command(
        &self,
        context: &Arc<RunContext>,
        command: &Template,
        write: Option<WriteTemplate>,
    ) -> io::Result<()> {
        let context = context.clone();
        let id = self.id;
        let generation = self.generation;
        let peers = self.peers.clone();
        let command = command.clone();

        thread::Builder::new().name("command".to_owned()).spawn(move || {
            let mut values = Placeholders::new(&context, id, &peers);
            values.write = write;
            if context.run(id, &values, &command).is_err()
                && let Some(write) = values.write
            {
                let at = Time::ZERO + context.epoch.elapsed();
                let line =
                    LogLine { at, node: id, generation, line_kind: LineKind::Rejected, subject: write.name };
                let _ = context.lines.send(line);
            }
        })?;
        Ok(())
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
    /// The names and addresses of the members to which the node connects.
    peers: Vec<HostContact>,
    peer_ips: String,
    /// The addresses of all nodes.
    ips: String,
    index: String,
    nodes: String,
    directory: String,
    here: String,
    environment: Vec<(String, String)>,

    write: Option<WriteTemplate>,
}

impl Placeholders {
    fn new(context: &RunContext, node: NodeId, peers: &[NodeId]) -> Self {
        let HostContact { name, ip } = context.contact(node);
        let peers: Vec<_> = peers.iter().map(|peer| context.contact(*peer)).collect();
        let peer_ips: Vec<_> = peers.iter().map(|peer| peer.ip.as_str()).collect();

        let mut values = Self {
            directory: context.work_dir.path().join(&name).display().to_string(),
            name,
            ip,
            peer_ips: peer_ips.join(" "),
            ips: context.hosts.iter().map(|host| host.address.to_string()).collect::<Vec<_>>().join(" "),
            peers,
            index: node.0.to_string(),
            nodes: context.hosts.len().to_string(),
            here: context.recipe.here.clone(),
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

        if let Some(HostContact { name, ip }) = self.peers.first() {
            values.extend([("seed_name", name.as_str()), ("seed_ip", ip), ("peer_ips", &self.peer_ips)]);
        }
        if let Some(WriteTemplate { name, payload }) = &self.write {
            values.extend([("value", name.as_str()), ("payload", payload)]);
        }

        text.fill(&values)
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
        node.requested_writes.insert(old.counter);
        assert_eq!([node.record_write(old), node.record_write(old)], [wrote(old), None]);
        let mut node = node.next_generation(3);
        node.requested_writes.insert(new.counter);
        assert_eq!(node.record_write(old), Some(Event::Received(old)));
        assert_eq!(node.record_write(new), wrote(new));
    }
}
