//! Encoding of action batches.

use std::sync::Arc;

use rumormill_coordinator::{Action, Impairment};
use rumormill_protocol::{Command, NodeId, NodeSet, WarmBoot};
use serde::{Deserialize, Serialize};

/// An ordered batch of actions with due times on the fleet's reference clock (the first agent's), where 0
/// means immediately. Node sets are deduplicated.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct EncodedActions {
    sets: Vec<Vec<u8>>,
    actions: Vec<(u64, u32, EncodedAction)>,
}

#[derive(Debug, Serialize, Deserialize)]
enum EncodedAction {
    /// A warm boot. The initial state can be megabytes, so the agent rebuilds it from the scenario.
    WarmBoot,
    /// `toward` is an index into the batch's node sets.
    Impair {
        fault: u32,
        toward: Option<u32>,
        impairment: Impairment,
    },
    Other(Action),
}

/// A batch of actions under construction.
#[derive(Debug, Default)]
pub(crate) struct ActionBatch {
    encoding: EncodedActions,
    /// The sets already in `encoding`, compared by pointer.
    sets: Vec<Arc<NodeSet>>,
    bytes: usize,
}

impl ActionBatch {
    /// The batch is flushed once it reaches this size.
    const FULL_BYTES: usize = 1 << 20;
    /// Estimated size of an action without its key, value or seeds.
    const ACTION_BYTES: usize = 64;
    /// Estimated size of one seed of a join.
    const SEED_BYTES: usize = 32;

    pub(crate) fn push(&mut self, due_ns: u64, node: NodeId, action: Action) {
        self.bytes += Self::ACTION_BYTES
            + match &action {
                Action::Command(Command::Put { key, value, .. }) => key.len() + value.len(),
                Action::Command(Command::Propose { value, .. }) => value.len(),
                Action::Command(Command::Join { seeds }) => Self::SEED_BYTES * seeds.len(),
                _ => 0,
            };

        let encoding = match action {
            Action::Command(Command::WarmBoot(_)) => EncodedAction::WarmBoot,
            Action::Impair { fault, impairment } => {
                let toward = impairment.toward.clone().map(|set| self.intern_set(set));
                EncodedAction::Impair { fault, toward, impairment }
            }
            other => EncodedAction::Other(other),
        };
        self.encoding.actions.push((due_ns, node.0, encoding));
    }

    fn intern_set(&mut self, set: Arc<NodeSet>) -> u32 {
        let known = self.sets.iter().rposition(|known| Arc::ptr_eq(known, &set));
        let index = known.unwrap_or_else(|| {
            let bytes = set.to_bytes();
            self.bytes += bytes.len();
            self.encoding.sets.push(bytes);
            self.sets.push(set);
            self.sets.len() - 1
        });
        index as u32
    }

    pub(crate) const fn is_full(&self) -> bool {
        self.bytes >= Self::FULL_BYTES
    }

    /// Takes the batch, unless it is empty.
    pub(crate) fn take(&mut self) -> Option<EncodedActions> {
        if self.encoding.actions.is_empty() {
            return None;
        }
        Some(std::mem::take(self).encoding)
    }
}

impl EncodedActions {
    /// Decodes the actions and their due times, or returns `None` if the batch is malformed.
    pub(crate) fn read(self, warm: &Arc<WarmBoot>) -> Option<Vec<(u64, NodeId, Action)>> {
        let sets: Vec<_> = self.sets.iter().map(|bytes| Arc::new(NodeSet::from_bytes(bytes))).collect();
        let mut actions = Vec::new();
        for (due_ns, node, encoding) in self.actions {
            actions.push((due_ns, NodeId(node), encoding.read(warm, &sets)?));
        }
        Some(actions)
    }
}

impl EncodedAction {
    /// Decodes the action, or returns `None` if its set index is out of range.
    fn read(self, warm: &Arc<WarmBoot>, sets: &[Arc<NodeSet>]) -> Option<Action> {
        Some(match self {
            Self::WarmBoot => Action::Command(Command::WarmBoot(warm.clone())),
            Self::Impair { fault, toward, impairment } => {
                let toward = match toward {
                    Some(index) => Some(sets.get(index as usize)?.clone()),
                    None => None,
                };
                Action::Impair { fault, impairment: Impairment { toward, ..impairment } }
            }
            Self::Other(action) => action,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rumormill_coordinator::ClockRate;
    use rumormill_protocol::Contact;

    use super::*;

    #[test]
    fn every_action_arrives_unchanged() {
        let warm = Arc::new(WarmBoot::new(Vec::new(), Vec::new()));
        let set: Arc<NodeSet> = Arc::new([3, 200].map(NodeId).into_iter().collect());
        let seed = Contact { id: NodeId(3), address: ([10, 0, 0, 1], 77).into() };
        let impairment = Impairment {
            toward: Some(set),
            loss: 0.25,
            delay: Duration::from_millis(7),
            udp_bytes_max: Some(1_200),
        };
        let all = vec![
            Action::Command(Command::WarmBoot(warm.clone())),
            Action::Command(Command::Join { seeds: vec![seed] }),
            Action::Command(Command::Leave),
            Action::Command(Command::Put {
                request_id: 7,
                key: "k1".into(),
                value: [1, 2].as_slice().into(),
            }),
            Action::Command(Command::Propose { slot: 4, value: [9].as_slice().into() }),
            Action::Command(Command::Delete { request_id: 8, key: "@h".into() }),
            Action::Crash,
            Action::Kill,
            Action::Restart { address_changes: 1 },
            Action::Pause,
            Action::Resume,
            Action::Block { read_time_per_packet: Duration::from_micros(50) },
            Action::Unblock,
            Action::ClockRate(ClockRate::from_fraction(0.9)),
            Action::Impair { fault: 1, impairment: impairment.clone() },
            Action::Impair { fault: 2, impairment: Impairment { toward: None, ..impairment } },
            Action::Heal { fault: 1 },
        ];

        let mut actions = ActionBatch::default();
        for (at, action) in all.iter().enumerate() {
            actions.push(at as u64, NodeId(7), action.clone());
        }
        let bytes =
            postcard::to_vec(&actions.take().expect("actions were added")).expect("value should serialize");
        assert!(actions.take().is_none());

        let encoding: EncodedActions = postcard::from_bytes(&bytes).expect("encoded data should decode");
        let read = encoding.read(&warm).expect("encoded data should decode");
        let text = |action: &Action| format!("{action:?}");
        assert_eq!(
            read.iter().map(|(_, _, action)| text(action)).collect::<Vec<_>>(),
            all.iter().map(text).collect::<Vec<_>>()
        );
        assert!(read.iter().enumerate().all(|(at, &(due, node, _))| (due, node) == (at as u64, NodeId(7))));
    }

    /// A partition of a cluster of 10,000 nodes needs one action per node.
    /// All actions share one set of nodes, which is sent once.
    #[test]
    fn a_set_shared_by_actions_is_encoded_once() {
        let set: Arc<NodeSet> = Arc::new((0..5_000).map(NodeId).collect());
        let mut actions = ActionBatch::default();
        for node in 0..10_000 {
            let impairment = Impairment { toward: Some(set.clone()), loss: 1.0, ..Impairment::default() };
            actions.push(123_456_789_012, NodeId(node), Action::Impair { fault: 0, impairment });
        }

        let bytes =
            postcard::to_vec(&actions.take().expect("actions were added")).expect("value should serialize");
        assert!(bytes.len() < 10_000 * 30, "{}", bytes.len());
    }
}
