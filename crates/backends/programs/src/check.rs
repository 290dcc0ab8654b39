//! Tries a recipe on three nodes. With two, no majority would remain after a crash.

use std::{collections::BTreeSet, path::PathBuf, slice, sync::Arc, time::Duration};

use rumormill_harness::{Action, Cluster, ClusterError, Interrupted};
use rumormill_net::NetworkConfig;
use rumormill_protocol::{Command, NodeId, Status, WarmBoot};

use crate::{
    cluster::{MatchedLines, Matches, ProgramCluster},
    finding::PatternFinding,
    footprint::{SETTLE_TIME, advance},
    line_kind::LineKind,
    recipe::Recipe,
    spec::{RENO, Spec},
};

/// How long a program may take until it accepts connections. Java programs can need 20 s.
const READY_MAX: Duration = Duration::from_secs(30);
/// How long each other step may take. Redis needs up to 30 s to detect a crash.
const STEP_MAX: Duration = Duration::from_secs(60);
/// How long a write may take until all nodes have it.
const WRITE_MAX: Duration = Duration::from_secs(20);
/// Time limit of the whole check, which has at most 14 steps.
const TIME_LIMIT: Duration = Duration::from_secs(900);
/// Interval at which the logs are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Length of a write in bytes, unless the recipe allows less.
const WRITE_BYTES: usize = 64;

/// The result of a check.
#[derive(Clone, Debug)]
pub struct CheckReport {
    /// The patterns that were tried.
    pub findings: Vec<PatternFinding>,
    /// The first step that failed, with the end of a log. The check ends with it.
    pub failure: Option<String>,
}

/// The end of a check before its last step.
enum CheckEnd {
    Failed(String),
    Broken(ClusterError),
}

impl From<ClusterError> for CheckEnd {
    fn from(error: ClusterError) -> Self {
        Self::Broken(error)
    }
}

/// Starts three nodes. One of them writes a value, leaves, restarts, crashes and restarts again. Stops at the first step
/// that fails. `say` receives a sentence before each step. The logs are written to the directory `logs`.
///
/// # Errors
/// If the programs cannot run, or if the user interrupts the check.
pub fn check(
    recipe: Recipe,
    logs: PathBuf,
    interrupted: Interrupted,
    notify: &mut dyn FnMut(&str),
) -> Result<CheckReport, ClusterError> {
    let recipe = Arc::new(recipe);
    let cluster = ProgramCluster::launch(Spec {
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
        Err(CheckEnd::Failed(sentence)) => Some(sentence),
        Err(CheckEnd::Broken(error)) => return Err(error),
    };
    let mut findings = Vec::new();
    for line_kind in trial.awaited_kinds {
        let MatchedLines { lines, about, is_known } =
            trial.cluster.matches().get(&line_kind).cloned().unwrap_or_default();
        findings.push(PatternFinding { key: trial.recipe.key(line_kind), lines, about, is_known });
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
    fn steps(&mut self) -> Result<(), CheckEnd> {
        let seed = NodeId(0);
        let witness = NodeId(1);
        let other = NodeId(2);
        let seeds = self.cluster.contacts()[..1].to_vec();
        let boot = Arc::new(WarmBoot::new(seeds.clone(), Vec::new()));
        let join = Action::Command(Command::Join { seeds });
        let restart = [Action::Restart { moves: 0 }, join.clone()];

        self.step(seed, "starts", &[Action::Command(Command::Warm(boot))], &[LineKind::Ready])?;
        self.join(witness, "starts", slice::from_ref(&join))?;
        self.join(other, "starts", slice::from_ref(&join))?;
        if self.recipe.write.is_some() {
            // Programs can drop a write while their connections are new.
            advance(&mut self.cluster, SETTLE_TIME, &self.interrupted)?;
            let bytes = self.recipe.write_bytes_max.map_or(WRITE_BYTES, |most| most.min(WRITE_BYTES));
            let put = Command::Put { number: 1, key: "key".into(), value: vec![0; bytes].into() };
            self.step(other, "writes a value", &[Action::Command(put)], &[LineKind::Value])?;
        }
        if self.recipe.leave.is_some() {
            self.step(other, "leaves", &[Action::Command(Command::Leave)], &[LineKind::Left])?;
            self.join(other, "starts again", &restart)?;
        }
        // Suspicions are optional, so only a death ends this step.
        self.step(other, "crashes", &[Action::Crash], &[LineKind::Dead])?;
        if self.cluster.expects(LineKind::Suspect) {
            self.awaited_kinds.insert(LineKind::Suspect);
        }
        self.join(other, "starts again after the crash", &restart)
    }

    /// Starts a node, and waits until it and the others know each other.
    fn join(&mut self, node: NodeId, does: &str, actions: &[Action]) -> Result<(), CheckEnd> {
        self.step(node, does, actions, &[LineKind::Ready])?;
        self.step(node, "joins", &[], &[LineKind::Identity, LineKind::Alive])
    }

    /// Executes actions on a node, and waits until there are new lines of each awaited kind. Fails if they do
    /// not come in time.
    fn step(
        &mut self,
        node: NodeId,
        does: &str,
        actions: &[Action],
        awaited: &[LineKind],
    ) -> Result<(), CheckEnd> {
        let awaited: Vec<LineKind> =
            awaited.iter().copied().filter(|line_kind| self.cluster.expects(*line_kind)).collect();
        let keys: Vec<_> = awaited.iter().map(|line_kind| self.recipe.key(*line_kind)).collect();
        let limit = match awaited[..] {
            [LineKind::Ready] => READY_MAX,
            [LineKind::Value] => WRITE_MAX,
            _ => STEP_MAX,
        };
        let name = format!("n{} {does}", node.0);
        let seconds = limit.as_secs();
        if !keys.is_empty() {
            (self.notify)(&format!("{name}: waits up to {seconds} s for {}", keys.join(" and ")));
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
                let log = self.cluster.log_end(silent);
                return Err(CheckEnd::Failed(format!(
                    "{name}: {problem} within {seconds} s. The last lines of the log of n{}:\n{log}",
                    silent.0
                )));
            }
        }
    }

    /// The node whose log lacks a line about `node`, and the problem. `None` if all awaited lines have come.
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
            return Some((witness, format!("no new line matched {key}")));
        }
        let (silent, about) = match line_kind {
            LineKind::Alive => cluster.find_unaware_pair(),
            LineKind::Left => cluster.find_disagreeing_node(node, Status::Left).map(|other| (other, node)),
            LineKind::Dead => cluster.find_disagreeing_node(node, Status::Dead).map(|other| (other, node)),
            LineKind::Value => cluster.is_missing_write_of(node).map(|other| (other, node)),
            _ => None,
        }?;
        let what = if line_kind == LineKind::Value { "the write of " } else { "" };
        Some((silent, format!("n{} did not report {key} about {what}n{}", silent.0, about.0)))
    }
}

/// The number of lines with this meaning.
fn count(found: &Matches, line_kind: LineKind) -> u64 {
    found.get(&line_kind).map_or(0, |found| found.lines)
}
