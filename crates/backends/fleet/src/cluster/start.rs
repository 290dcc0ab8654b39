//! Starts the agents and waits for them to connect, retrying failed ssh logins.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
    thread,
    time::{Duration, Instant},
};

use rumormill_protocol::Error;
use rumormill_results::units;

use super::{
    FleetSpec, WaitPolicy,
    connection::Connection,
    login::{LoginFailure, with_reason},
};
use crate::{AgentSpawner, join_errors};

/// By default, a jump host's sshd starts dropping connections at 10 pending logins.
const MAX_CONCURRENT_LOGINS: usize = 6;

/// A slow login gives up its concurrency slot after this long.
const LOGIN_SLOT_TIMEOUT: Duration = Duration::from_secs(8);

/// Login attempts per host, with exponential backoff starting at 1 s.
const LOGIN_TRIES: u32 = 4;

/// How long to wait for more failures after the first, so that one error can list them all.
const FAILURES_TIMEOUT: Duration = Duration::from_secs(3);

const CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// How often to poll [`FleetSpec::will_never_start`].
const FATAL_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Interval between upload progress messages.
const UPLOAD_PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

struct Host {
    agent: AgentSpawner,
    tries: u32,
    state: State,
}

enum State {
    /// Waiting until this time for the next attempt.
    Due(Instant),
    Started {
        connection: Connection,
        at: Instant,
    },
    Failed {
        why: Error,
        at: Instant,
    },
    /// Not started, because a jump host refused another login.
    Skipped,
}

/// Returns each agent's name and connection. `notify` receives progress messages.
pub(super) fn start_all(
    agents: Vec<AgentSpawner>,
    spec: &FleetSpec,
    epoch: &Arc<OnceLock<Instant>>,
    wait_policy: &WaitPolicy,
    notify: &mut dyn FnMut(&str),
) -> Result<Vec<(String, Connection)>, Error> {
    let mut checked_at = Instant::now();
    let mut hosts: Vec<_> =
        agents.into_iter().map(|agent| Host { agent, tries: 0, state: State::Due(checked_at) }).collect();
    let mut progress = StartProgress {
        announced: vec![false; hosts.len()],
        copied_bytes: 0,
        copied_at: checked_at,
        reported_at: None,
    };

    loop {
        start_due(&mut hosts, spec, epoch)?;
        if hosts.iter_mut().any(|host| host.poll(wait_policy)) {
            // The other hosts may share the jump host, and further logins would get us locked out.
            let due = hosts.iter_mut().filter(|host| matches!(host.state, State::Due(_)));
            due.for_each(|host| host.state = State::Skipped);
        }
        let is_settled = hosts.iter().all(|host| host.is_open() || host.has_given_up());
        progress.report(&hosts, notify);

        if (spec.interrupted)() {
            return Err(Error::interrupted());
        }

        let has_failed = hosts
            .iter()
            .any(|host| matches!(host.state, State::Failed { at, .. } if at.elapsed() > FAILURES_TIMEOUT));
        if is_settled || has_failed && !hosts.iter().any(Host::awaits_login) {
            return outcome(hosts, None);
        }

        // Uploads can be slow, so any upload progress resets the timeout.
        if progress.copied_at.elapsed() > spec.wait {
            return outcome(hosts, Some(spec.wait));
        }

        if checked_at.elapsed() > FATAL_CHECK_INTERVAL {
            if (spec.will_never_start)() {
                return Err(Error::failed("cannot start the agents"));
            }
            checked_at = Instant::now();
        }

        thread::sleep(CHECK_INTERVAL);
    }
}

fn start_due(hosts: &mut [Host], spec: &FleetSpec, epoch: &Arc<OnceLock<Instant>>) -> Result<(), Error> {
    let holds_slot = |host: &&Host| {
        host.awaits_login()
            && matches!(host.state, State::Started { at, .. } if at.elapsed() < LOGIN_SLOT_TIMEOUT)
    };
    // The first login goes alone, so that a jump host sees a wrong key only once.
    let is_proven = hosts.iter().any(|host| !host.awaits_login());
    let slots = if is_proven { MAX_CONCURRENT_LOGINS } else { 1 };
    let free_slots = slots.saturating_sub(hosts.iter().filter(holds_slot).count());

    for host in hosts
        .iter_mut()
        .filter(|host| matches!(host.state, State::Due(at) if at <= Instant::now()))
        .take(free_slots)
    {
        let pipe = (host.agent.start)()?;
        host.tries += 1;
        host.state = State::Started {
            connection: Connection::open(host.agent.name.clone(), pipe, spec, epoch)?,
            at: Instant::now(),
        };
    }
    Ok(())
}

/// Returns all connections, or one error that lists every failed host. `waited` is set on timeout.
fn outcome(hosts: Vec<Host>, waited: Option<Duration>) -> Result<Vec<(String, Connection)>, Error> {
    let total = hosts.len();
    let mut connections = Vec::new();
    let mut failures = BTreeMap::<_, Vec<String>>::new();
    for host in hosts {
        let why = match (host.state, waited) {
            (State::Started { connection, .. }, _) if connection.is_open() => {
                connections.push((host.agent.name, connection));
                continue;
            }
            (State::Failed { why, .. }, _) => why,
            (State::Skipped, _) | (_, None) => continue,
            (_, Some(waited)) => {
                Error::failed(format!("no response within {} s", waited.as_secs())).hint("raise `--wait`")
            }
        };
        failures.entry((why.message, why.hints)).or_default().push(host.agent.name);
    }

    if failures.is_empty() {
        return Ok(connections);
    }

    let failed: usize = failures.values().map(Vec::len).sum();
    let reasons = failures.into_iter().map(|((message, hints), names)| {
        Error::failed(message.trim_end_matches('.')).with_hints(hints).context(names.join(", "))
    });
    Err(join_errors(reasons).context(format!("cannot start {failed} of {total} agents")))
}

impl Host {
    const fn connection(&self) -> Option<&Connection> {
        if let State::Started { connection, .. } = &self.state { Some(connection) } else { None }
    }

    fn is_open(&self) -> bool {
        self.connection().is_some_and(Connection::is_open)
    }

    const fn has_given_up(&self) -> bool {
        matches!(self.state, State::Failed { .. } | State::Skipped)
    }

    fn awaits_login(&self) -> bool {
        self.agent.uses_ssh_login
            && !self.has_given_up()
            && !self.connection().is_some_and(Connection::has_output)
    }

    /// Checks for failure and schedules a retry if one might help. Returns whether a jump host has just refused it.
    fn poll(&mut self, wait_policy: &WaitPolicy) -> bool {
        let State::Started { connection, .. } = &mut self.state else { return false };
        if connection.kill_if_prompting() {
            self.fail(prompt_error(self.agent.uses_ssh_login));
            return true;
        }
        let Err(why) = connection.next_reply(Duration::ZERO, wait_policy) else { return false };

        let lines = connection.finish_process();
        if !self.awaits_login() {
            self.fail(with_reason(why, lines.last().map(String::as_str)));
            return false;
        }

        let failure = LoginFailure::read(&lines);
        if failure.is_rejection || self.tries == LOGIN_TRIES {
            self.fail(failure.explain(why));
        } else {
            self.state = State::Due(Instant::now() + Duration::from_secs(1 << (self.tries - 1)));
        }
        failure.is_rejection && failure.is_proxy
    }

    fn fail(&mut self, why: Error) {
        self.state = State::Failed { why, at: Instant::now() };
    }
}

/// `BatchMode` doesn't reach jump hosts and proxies, and `kubectl` has login plugins.
fn prompt_error(is_ssh: bool) -> Error {
    if is_ssh {
        Error::failed(
            "ssh asked a question on the terminal, probably for a jump host's unknown host key or password",
        )
        .hint("run `ssh HOST true` by hand, until it works without a question")
    } else {
        Error::failed("the command that starts it asked a question on the terminal")
            .hint("log in first; `--dry-run -v` prints the command")
    }
}

/// The progress that the user has seen.
struct StartProgress {
    /// For each agent, whether its connection has been announced.
    announced: Vec<bool>,
    copied_bytes: usize,
    /// The last time at which `copied_bytes` grew, or the start.
    copied_at: Instant,
    /// When upload progress was last printed.
    reported_at: Option<Instant>,
}

impl StartProgress {
    fn report(&mut self, hosts: &[Host], notify: &mut dyn FnMut(&str)) {
        for (index, host) in hosts.iter().enumerate().filter(|(_, host)| host.is_open()) {
            if !std::mem::replace(&mut self.announced[index], true) {
                let connected = self.announced.iter().filter(|is_announced| **is_announced).count();
                notify(&format!(
                    "agent {} ({}) connected ({connected} of {})",
                    index + 1,
                    host.agent.name,
                    hosts.len()
                ));
            }
        }

        let copies = hosts.iter().filter_map(Host::connection).map(Connection::upload_progress);
        let sent_bytes = copies.clone().map(|copy| copy.sent_bytes).sum();
        let total_bytes: usize = copies.map(|copy| copy.total_bytes).sum();
        if std::mem::replace(&mut self.copied_bytes, sent_bytes) == sent_bytes {
            return;
        }

        self.copied_at = Instant::now();
        match self.reported_at {
            None => notify("uploading rumormill to the hosts that need it"),
            Some(at) if at.elapsed() < UPLOAD_PROGRESS_INTERVAL => return,
            Some(_) => notify(&format!(
                "uploaded {} of {}",
                units::bytes(sent_bytes as f64),
                units::bytes(total_bytes as f64)
            )),
        }
        self.reported_at = Some(self.copied_at);
    }
}
