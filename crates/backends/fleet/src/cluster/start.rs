//! Starts the agents, and waits until all have answered.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
    thread,
    time::{Duration, Instant},
};

use rumormill_harness::ClusterError;
use rumormill_protocol::units;

use super::{FleetSpec, WaitPolicy, connection::Connection};
use crate::AgentStart;

/// The number of logins at a time. A jump host with a default sshd refuses some if more than 10 are open.
const LOGINS_AT_ONCE: usize = 6;

/// A login holds up others for at most this time.
const LOGIN_TURN: Duration = Duration::from_secs(8);

/// The number of logins to one host. The pause between two begins with 1 s, and doubles.
const LOGIN_TRIES: u32 = 4;

/// Errors of ssh after which another login does not help, and can lock the account.
const FATAL_LOGIN_ERRORS: [&str; 3] = ["Permission denied", "Host key verification failed", "Bad "];

/// After one agent has failed, the others get this time to fail too. One message then names all.
const FAILURES_TIMEOUT: Duration = Duration::from_secs(3);

/// Interval between two checks of the agents.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// Interval between two calls of [`FleetSpec::will_never_start`].
const FATAL_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Interval between two progress lines while the program is copied.
const COPY_PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

struct Host {
    agent: AgentStart,
    tries: u32,
    state: State,
}

enum State {
    /// The next try can begin at this time.
    Due(Instant),
    Started {
        connection: Connection,
        at: Instant,
    },
    Failed {
        why: String,
        at: Instant,
    },
}

/// Returns the name and the connection of each agent. `say` receives the progress.
pub(super) fn start_all(
    agents: Vec<AgentStart>,
    spec: &FleetSpec,
    epoch: &Arc<OnceLock<Instant>>,
    wait_policy: &WaitPolicy,
    notify: &mut dyn FnMut(&str),
) -> Result<Vec<(String, Connection)>, ClusterError> {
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
        hosts.iter_mut().for_each(|host| host.poll(wait_policy));
        let is_settled =
            hosts.iter().all(|host| host.is_open() || matches!(host.state, State::Failed { .. }));
        progress.report(&hosts, notify);
        if (spec.interrupted)() {
            return Err(ClusterError::Interrupted);
        }
        let has_failed = hosts
            .iter()
            .any(|host| matches!(host.state, State::Failed { at, .. } if at.elapsed() > FAILURES_TIMEOUT));
        if is_settled || has_failed && !hosts.iter().any(Host::awaits_login) {
            return outcome(hosts, None);
        }
        // The copies of the program can take long, so the wait starts again with each of their parts.
        if progress.copied_at.elapsed() > spec.wait {
            return outcome(hosts, Some(spec.wait));
        }
        if checked_at.elapsed() > FATAL_CHECK_INTERVAL {
            if (spec.will_never_start)() {
                return Err(ClusterError::Fleet("the agents cannot start".to_owned()));
            }
            checked_at = Instant::now();
        }
        thread::sleep(CHECK_INTERVAL);
    }
}

fn start_due(
    hosts: &mut [Host],
    spec: &FleetSpec,
    epoch: &Arc<OnceLock<Instant>>,
) -> Result<(), ClusterError> {
    let has_turn = |host: &&Host| {
        host.awaits_login() && matches!(host.state, State::Started { at, .. } if at.elapsed() < LOGIN_TURN)
    };
    let free_turns = LOGINS_AT_ONCE.saturating_sub(hosts.iter().filter(has_turn).count());
    for host in hosts
        .iter_mut()
        .filter(|host| matches!(host.state, State::Due(at) if at <= Instant::now()))
        .take(free_turns)
    {
        let pipe = (host.agent.start)().map_err(|error| ClusterError::Fleet(error.to_string()))?;
        host.tries += 1;
        host.state = State::Started {
            connection: Connection::open(host.agent.name.clone(), pipe, spec, epoch)?,
            at: Instant::now(),
        };
    }
    Ok(())
}

/// All connections, or one sentence about all hosts that have failed. `waited` is set if the time is over.
fn outcome(hosts: Vec<Host>, waited: Option<Duration>) -> Result<Vec<(String, Connection)>, ClusterError> {
    let total = hosts.len();
    let mut connections = Vec::new();
    let mut failures = BTreeMap::<String, Vec<String>>::new();
    for host in hosts {
        let why = match (host.state, waited) {
            (State::Started { connection, .. }, _) if connection.is_open() => {
                connections.push((host.agent.name, connection));
                continue;
            }
            (State::Failed { why, .. }, _) => why,
            (_, Some(waited)) => format!("there was no answer within {} s (--wait)", waited.as_secs()),
            (_, None) => continue,
        };
        failures.entry(why).or_default().push(host.agent.name);
    }
    if failures.is_empty() {
        return Ok(connections);
    }
    let failed: usize = failures.values().map(Vec::len).sum();
    let reasons: Vec<_> = failures
        .iter()
        .map(|(why, names)| format!("{}: {}", names.join(", "), why.trim_end_matches('.')))
        .collect();
    Err(ClusterError::Fleet(format!("cannot start {failed} of {total} agents. {}", reasons.join(". "))))
}

impl Host {
    const fn connection(&self) -> Option<&Connection> {
        if let State::Started { connection, .. } = &self.state { Some(connection) } else { None }
    }

    fn is_open(&self) -> bool {
        self.connection().is_some_and(Connection::is_open)
    }

    fn awaits_login(&self) -> bool {
        self.agent.is_login
            && !matches!(self.state, State::Failed { .. })
            && !self.connection().is_some_and(Connection::has_output)
    }

    /// Notices a failure, and plans the next try.
    fn poll(&mut self, wait_policy: &WaitPolicy) {
        let State::Started { connection, .. } = &mut self.state else { return };
        let Err(error) = connection.next_reply(Duration::ZERO, wait_policy) else { return };
        let last_line = connection.finish_process();
        let can_repeat = self.awaits_login()
            && self.tries < LOGIN_TRIES
            && !FATAL_LOGIN_ERRORS.iter().any(|rejection| last_line.contains(rejection));
        self.state = if can_repeat {
            State::Due(Instant::now() + Duration::from_secs(1 << (self.tries - 1)))
        } else {
            State::Failed {
                why: if last_line.is_empty() { error.to_string() } else { format!("{error} ({last_line})") },
                at: Instant::now(),
            }
        };
    }
}

/// The progress that the user has seen.
struct StartProgress {
    /// For each agent, whether its connection was named.
    announced: Vec<bool>,
    copied_bytes: usize,
    /// The last time at which `copied_bytes` grew, or the start.
    copied_at: Instant,
    /// The time of the last line about the copies.
    reported_at: Option<Instant>,
}

impl StartProgress {
    fn report(&mut self, hosts: &[Host], notify: &mut dyn FnMut(&str)) {
        for (index, host) in hosts.iter().enumerate().filter(|(_, host)| host.is_open()) {
            if !std::mem::replace(&mut self.announced[index], true) {
                let connected = self.announced.iter().filter(|is_announced| **is_announced).count();
                notify(&format!(
                    "agent {} ({}) has connected, {connected} of {}",
                    index + 1,
                    host.agent.name,
                    hosts.len()
                ));
            }
        }
        let copies = hosts.iter().filter_map(Host::connection).map(Connection::copy_progress);
        let sent_bytes = copies.clone().map(|copy| copy.sent_bytes).sum();
        let total_bytes: usize = copies.map(|copy| copy.total_bytes).sum();
        if std::mem::replace(&mut self.copied_bytes, sent_bytes) == sent_bytes {
            return;
        }
        self.copied_at = Instant::now();
        match self.reported_at {
            None => notify("copying this program to the hosts that lack it"),
            Some(at) if at.elapsed() < COPY_PROGRESS_INTERVAL => return,
            Some(_) => notify(&format!(
                "copied {} of {}",
                units::bytes(sent_bytes as f64),
                units::bytes(total_bytes as f64)
            )),
        }
        self.reported_at = Some(self.copied_at);
    }
}
