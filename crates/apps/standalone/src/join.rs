//! Decides when to contact the seeds, and tells the driver what they said.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rumormill_protocol::Contact;
use tokio::{
    sync::{mpsc, watch},
    task::JoinSet,
    time::{sleep, timeout},
};

use crate::{files::KnownGenerations, host::random, seeds::Seeds};

/// The retry delay while this node has no peers.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(500);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(30);

/// If the seeds may not know our last generation, we skip one to two times this many. Reusing a generation
/// would lose writes silently, whereas guessing too low stops the node with an error.
const SKIPPED_GENERATIONS: u32 = 1024;

/// Something learned from the seeds.
pub(crate) enum Discovery {
    Generation {
        known: KnownGenerations,
        /// Whether the node has run here before, or there was no cluster to join.
        may_start_alone: bool,
    },
    Seeds(Vec<Contact>),
}

/// The background task that joins the cluster. The driver cancels it when the node stops.
#[derive(Clone)]
pub(crate) struct Joiner {
    pub(crate) seeds: Seeds,
    pub(crate) names: BTreeSet<String>,
    /// Whether the data directory has a generation, which the seeds then only confirm.
    pub(crate) has_generation: bool,
    pub(crate) may_found: bool,
    pub(crate) discoveries: mpsc::Sender<Discovery>,
    pub(crate) is_alone: watch::Receiver<bool>,
}

impl Joiner {
    pub(crate) async fn run(self) {
        if !self.names.is_empty() {
            let _ = self.discoveries.send(self.find_generation().await).await;
        }

        let tasks: JoinSet<()> = self.names.iter().map(|name| self.clone().follow(name.clone())).collect();
        tasks.join_all().await;
    }

    /// Asks all seeds rather than the first to respond, because one that has just restarted knows nothing.
    async fn find_generation(&self) -> Discovery {
        let mut log = ProblemLog::default();
        let mut has_explained = false;
        loop {
            let mut lookups = JoinSet::new();
            for name in self.names.clone() {
                let seeds = self.seeds.clone();
                lookups.spawn(async move {
                    let lookup = seeds.look_up(&name).await;
                    let answers = seeds.ask_for_generation(&lookup.contacts).await;
                    (name, lookup, answers)
                });
            }

            let mut answers = Vec::new();
            let mut all_answered = true;
            let mut is_founder = self.may_found;
            for (name, lookup, more) in lookups.join_all().await {
                all_answered &= lookup.problems.is_empty() && more.len() == lookup.contacts.len();
                is_founder &= lookup.contacts.is_empty();
                answers.extend(more);
                log.update(&name, lookup.problems);
            }

            let may_start_alone = is_founder || self.has_generation;
            if may_start_alone || answers.iter().any(|answer| answer.is_ready) {
                let is_certain =
                    all_answered && answers.iter().all(|answer| answer.is_ready && answer.is_current);
                let known = KnownGenerations {
                    last: answers.iter().filter_map(|answer| answer.last_generation).max(),
                    is_unanswered: answers.is_empty() && !is_founder,
                    margin: if is_certain {
                        0
                    } else {
                        SKIPPED_GENERATIONS + random() as u32 % SKIPPED_GENERATIONS
                    },
                };
                return Discovery::Generation { known, may_start_alone };
            }

            if !std::mem::replace(&mut has_explained, true) {
                tracing::warn!(
                    "waiting for a ready seed, because the data directory has no generation; if all nodes \
                     have lost their directories, restart one of them with `--new-cluster`"
                );
            }
            sleep(MIN_RETRY_DELAY).await;
        }
    }

    /// Looks up a seed until it responds, and again whenever this node has lost all its peers. A seed that
    /// starts late is still worth finding, because it may have formed a separate cluster.
    async fn follow(mut self, name: String) {
        let mut log = ProblemLog::default();
        let mut delay = MIN_RETRY_DELAY;
        loop {
            let lookup = self.seeds.look_up(&name).await;
            let _ = self.discoveries.send(Discovery::Seeds(lookup.contacts)).await;
            let wait = if lookup.problems.is_empty() { Duration::MAX } else { delay };
            log.update(&name, lookup.problems);

            sleep(MIN_RETRY_DELAY).await;
            let is_alone = timeout(wait, self.is_alone.wait_for(|&is_alone| is_alone)).await.is_ok();
            delay = if is_alone { MIN_RETRY_DELAY } else { MAX_RETRY_DELAY.min(2 * delay) };
        }
    }
}

/// Logs each seed's problems when they change, rather than on every attempt.
#[derive(Default)]
struct ProblemLog(BTreeMap<String, BTreeSet<String>>);

impl ProblemLog {
    fn update(&mut self, seed: &str, problems: BTreeSet<String>) {
        let logged = self.0.entry(seed.to_owned()).or_default();
        for problem in problems.difference(logged) {
            tracing::warn!("can't join through {seed}, will keep trying: {problem}");
        }
        *logged = problems;
    }
}
