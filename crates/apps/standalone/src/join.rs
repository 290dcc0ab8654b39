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

use crate::{
    host::random,
    seeds::{Answer, Seeds},
};

/// The retry delay while this node has no peers.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(500);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);

/// If no seed can know our last generation, we skip one to two times this many. Reusing a generation would
/// lose writes silently, whereas guessing too low merely stops the node with an error.
const SKIPPED_GENERATIONS: u32 = 1024;

/// Something learned from the seeds.
pub(crate) enum Discovery {
    /// The last generation that any seed remembers, if this node has run before.
    LastGeneration(Option<u32>),
    Seeds(Vec<Contact>),
}

/// The background task that joins the cluster. The driver cancels it when the node stops.
#[derive(Clone)]
pub(crate) struct Joiner {
    pub(crate) seeds: Seeds,
    pub(crate) names: BTreeSet<String>,
    pub(crate) may_found: bool,
    pub(crate) discoveries: mpsc::Sender<Discovery>,
    pub(crate) is_alone: watch::Receiver<bool>,
}

impl Joiner {
    pub(crate) async fn run(self, needs_generation: bool) {
        if needs_generation {
            let last = self.last_generation().await;
            let _ = self.discoveries.send(Discovery::LastGeneration(last)).await;
        }

        let tasks: JoinSet<()> = self.names.iter().map(|name| self.clone().follow(name.clone())).collect();
        tasks.join_all().await;
    }

    /// Asks all seeds rather than the first to respond, because one that has just restarted knows nothing.
    async fn last_generation(&self) -> Option<u32> {
        let mut log = ProblemLog::default();
        loop {
            let mut lookups = JoinSet::new();
            for name in self.names.clone() {
                let seeds = self.seeds.clone();
                lookups.spawn(async move {
                    let lookup = seeds.look_up(&name).await;
                    let answer = seeds.ask_for_generation(&lookup.contacts).await;
                    (name, lookup, answer)
                });
            }

            let mut best_answer = None;
            let mut cluster_exists = false;
            for (name, lookup, answer) in lookups.join_all().await {
                log.update(&name, lookup.problems);
                best_answer = best_answer.max(answer);
                cluster_exists |= !lookup.contacts.is_empty();
            }

            match best_answer {
                Some(Answer::LastGeneration(last)) => return Some(last),
                Some(Answer::NeverSeen) => return None,
                Some(Answer::Inconclusive) => {
                    return Some(SKIPPED_GENERATIONS + random() as u32 % SKIPPED_GENERATIONS);
                }
                None if self.may_found && !cluster_exists => return None,
                None => sleep(RETRY_DELAY_MIN).await,
            }
        }
    }

    /// Looks up a seed until it responds, and again whenever this node has lost all its peers. A seed that
    /// starts late is still worth finding, because it may have formed a separate cluster.
    async fn follow(mut self, name: String) {
        let mut log = ProblemLog::default();
        let mut delay = RETRY_DELAY_MIN;
        loop {
            let lookup = self.seeds.look_up(&name).await;
            let _ = self.discoveries.send(Discovery::Seeds(lookup.contacts)).await;
            let wait = if lookup.problems.is_empty() { Duration::MAX } else { delay };
            log.update(&name, lookup.problems);

            sleep(RETRY_DELAY_MIN).await;
            let is_alone = timeout(wait, self.is_alone.wait_for(|&is_alone| is_alone)).await.is_ok();
            delay = if is_alone { RETRY_DELAY_MIN } else { RETRY_DELAY_MAX.min(2 * delay) };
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
