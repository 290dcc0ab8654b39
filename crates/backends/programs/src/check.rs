//! Tests a recipe on three nodes, the smallest cluster that keeps a majority after a crash.
//!
//! A [recipe](crate::Recipe) is a TOML file that describes how to run a third-party program as a node.

use std::{collections::BTreeSet, path::PathBuf, slice, sync::Arc, time::Duration};

use rumormill_coordinator::{Action, Cluster, Interrupted};
use rumormill_net::NetworkConfig;
use rumormill_protocol::{Command, Error, NodeId, Status, WarmBoot};

use crate::{
    cluster::{MatchedLines, Matches, ProgramCluster},
    line_kind::LineKind,
    recipe::Recipe,
    spec::{ProgramClusterSpec, RENO},
};

/// Startup timeout. Java programs can take 20 s to accept connections.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// Default step timeout. Redis takes up to 30 s to detect a crash.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for a write to reach all nodes.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(20);
/// Time limit of the whole check, which has at most 14 steps.
const TIME_LIMIT: Duration = Duration::from_secs(900);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long the cluster gets to settle between two steps.
const SETTLE_TIME: Duration = Duration::from_secs(3);
/// Length of a write in bytes, unless the recipe allows less.
const WRITE_BYTES: usize = 64;

/// The result of testing a recipe on a small cluster.
#[derive(Clone, Debug)]
pub struct CheckReport {
    /// The patterns that were tried.
    pub findings: Vec<PatternCheck>,
    /// The failure that ended the check, including the tail of a log.
    pub failure: Option<String>,
}

/// Why a check stopped early.
#[derive(derive_more::From)]
enum CheckError {
    Failed(String),
    #[from]
    Cluster(Error),
}

/// Starts three nodes and has one of them write, leave, restart, crash and restart again, stopping at the
/// first step that fails. `notify` receives progress messages, and node logs go to the directory `logs`.
///
/// # Errors
/// Fails if the programs cannot run or the user interrupts the check.
pub fn check(
    recipe: Recipe,
    logs: PathBuf,
    interrupted: Interrupted,
    notify: &mut dyn FnMut(&str),
) -> Result<CheckReport, Error> {
    let recipe = Arc::new(recipe);
    let cluster = ProgramCluster::launch(ProgramClusterSpec {
        recipe: recipe.clone(),
        nodes: 3,
        seed: 1,
        network: NetworkConfig::default(),
        congestion_control: RENO,
        logs,
        time_limit: TIME_LIMIT,
        interrupted: interrupted.clone(),
    })?;

    let mut trial = RecipeTrial { cluster, recipe, awaited_kinds: BTreeSet::new(), interrupted, notify };
    let failure = match trial.steps() {
        Ok(()) => None,
        Err(CheckError::Failed(message)) => Some(message),
        Err(CheckError::Cluster(error)) => return Err(error),
    };

    let mut findings = Vec::new();
    for line_kind in trial.awaited_kinds {
        let MatchedLines { lines, subject, is_subject_known } =
            trial.cluster.matches().get(&line_kind).cloned().unwrap_or_default();
        findings.push(PatternCheck { key: trial.recipe.key(line_kind), lines, subject, is_subject_known });
    }
    Ok(CheckReport { findings, failure })
}

struct RecipeTrial<'a> {
    cluster: ProgramCluster,
    recipe: Arc<Recipe>,
    /// The patterns that a step has awaited.
    awaited_kinds: BTreeSet<LineKind>,
    interrupted: Interrupted,
    notify: &'a mut dyn FnMut(&str),
}

impl RecipeTrial<'_> {
    fn steps(&mut self) -> Result<(), CheckError> {
        let seed = NodeId(0);
        let witness = NodeId(1);
        let other = NodeId(2);
        let seeds = self.cluster.contacts()[..1].to_vec();
        let boot = Arc::new(WarmBoot::new(seeds.clone(), Vec::new()));
        let join = Action::Command(Command::Join { seeds });
        let restart = [Action::Restart { address_changes: 0 }, join.clone()];

        self.step(seed, "starts", &[Action::Command(Command::WarmBoot(boot))], &[LineKind::Ready])?;
        self.join(witness, "starts", slice::from_ref(&join))?;
        self.join(other, "starts", slice::from_ref(&join))?;

        if self.recipe.write.is_some() {
            // Programs can drop a write while their connections are new.
            advance(&mut self.cluster, SETTLE_TIME, &self.interrupted)?;
            let bytes = self.recipe.write_bytes_max.map_or(WRITE_BYTES, |max| max.min(WRITE_BYTES));
            let put = Command::Put { request_id: 1, key: "key".into(), value: vec![0; bytes].into() };
            self.step(other, "writes a value", &[Action::Command(put)], &[LineKind::Value])?;
        }

        if self.recipe.leave.is_some() {
            self.step(other, "leaves", &[Action::Command(Command::Leave)], &[LineKind::Left])?;
            self.join(other, "restarts", &restart)?;
        }

        // Suspicions are optional, so wait only for the node to be declared dead.
        self.step(other, "crashes", &[Action::Crash], &[LineKind::Dead])?;
        if self.cluster.has_pattern(LineKind::Suspect) {
            self.awaited_kinds.insert(LineKind::Suspect);
        }
        self.join(other, "restarts after the crash", &restart)
    }

    /// Starts a node, and waits until it and the others know each other.
    fn join(&mut self, node: NodeId, activity: &str, actions: &[Action]) -> Result<(), CheckError> {
        self.step(node, activity, actions, &[LineKind::Ready])?;
        self.step(node, "joins", &[], &[LineKind::Identity, LineKind::Alive])
    }

    /// Applies `actions` to a node and waits for new log lines of each `awaited` kind.
    fn step(
        &mut self,
        node: NodeId,
        activity: &str,
        actions: &[Action],
        awaited: &[LineKind],
    ) -> Result<(), CheckError> {
        let awaited: Vec<LineKind> =
            awaited.iter().copied().filter(|line_kind| self.cluster.has_pattern(*line_kind)).collect();
        let keys: Vec<_> = awaited.iter().map(|line_kind| self.recipe.key(*line_kind)).collect();
        let limit = match awaited[..] {
            [LineKind::Ready] => READY_TIMEOUT,
            [LineKind::Value] => SPREAD_TIMEOUT,
            _ => STEP_TIMEOUT,
        };

        let name = format!("n{} {activity}", node.0);
        let seconds = limit.as_secs();
        if !keys.is_empty() {
            (self.notify)(&format!("{name}: waiting up to {seconds} s for {}", keys.join(" and ")));
        }

        let before = self.cluster.matches().clone();
        self.awaited_kinds.extend(&awaited);
        for action in actions {
            self.cluster.act(node, action.clone())?;
        }
        if awaited.contains(&LineKind::Alive) {
            // A node stops asking for members when it knows all of them.
            self.cluster.query_members();
        }

        let end = self.cluster.now() + limit;
        loop {
            advance(&mut self.cluster, POLL_INTERVAL, &self.interrupted)?;
            let Some((silent, problem)) =
                awaited.iter().find_map(|line_kind| self.find_missing_line(node, *line_kind, &before))
            else {
                return Ok(());
            };

            if self.cluster.now() >= end {
                let log = self.cluster.log_tail(silent);
                return Err(CheckError::Failed(format!(
                    "{name}: {problem} within {seconds} s; the log of n{} ends with:\n{log}",
                    silent.0
                )));
            }
        }
    }

    /// Returns a node that has yet to log the expected line about `node`, and a description of what is
    /// missing.
    fn find_missing_line(
        &self,
        node: NodeId,
        line_kind: LineKind,
        before: &Matches,
    ) -> Option<(NodeId, String)> {
        let cluster = &self.cluster;
        let key = self.recipe.key(line_kind);

        // Lines about joins and identities can come before the step that awaits them.
        let earlier = if matches!(line_kind, LineKind::Alive | LineKind::Identity) {
            0
        } else {
            count(before, line_kind)
        };
        if count(cluster.matches(), line_kind) == earlier {
            // A node that left or crashed logs nothing about it.
            let witness = if matches!(line_kind, LineKind::Left | LineKind::Dead) { NodeId(0) } else { node };
            return Some((witness, format!("no new line matched `{key}`")));
        }

        let (silent, subject) = match line_kind {
            LineKind::Alive => cluster.find_unaware_pair(),
            LineKind::Left => cluster.find_disagreeing_node(node, Status::Left).map(|other| (other, node)),
            LineKind::Dead => cluster.find_disagreeing_node(node, Status::Dead).map(|other| (other, node)),
            LineKind::Value => cluster.find_node_missing_write(node).map(|other| (other, node)),
            _ => None,
        }?;
        let what = if line_kind == LineKind::Value { "the write from " } else { "" };
        Some((silent, format!("n{} did not report `{key}` for {what}n{}", silent.0, subject.0)))
    }
}

fn count(found: &Matches, line_kind: LineKind) -> u64 {
    found.get(&line_kind).map_or(0, |found| found.lines)
}

/// Runs the cluster for this time, or until the user interrupts it.
fn advance(cluster: &mut ProgramCluster, time: Duration, interrupted: &Interrupted) -> Result<(), Error> {
    let end = cluster.now() + time;
    while cluster.now() < end {
        if interrupted() {
            return Err(Error::interrupted());
        }
        cluster.advance_to(end.min(cluster.now() + POLL_INTERVAL))?;
    }
    Ok(())
}

/// The result of a check for one pattern.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PatternCheck {
    /// The key of the pattern in the recipe, such as `events.dead`.
    pub key: &'static str,
    /// Lines that matched.
    pub lines: u64,
    /// The first capture group of the latest match, or empty if the pattern has no group.
    pub subject: String,
    /// Whether `subject` is the name, address or identity of a node, or the name of a write.
    pub is_subject_known: bool,
}

impl PatternCheck {
    /// Whether the pattern works.
    pub const fn passed(&self) -> bool {
        self.lines > 0 && self.is_subject_known
    }
}
