//! Decides when a node has caught up with the cluster.
//!
//! State lives in memory, so a node that has just started is no substitute for any other until it has copied
//! the state of a *ready* peer. Nodes that aren't ready set the joining flag in their Hellos.

use std::collections::BTreeMap;

use rumormill_node::{Body, RECOVERY_TIMEOUT};
use rumormill_protocol::{NodeId, Time};

/// The first transfer that a peer completes may answer a digest from before it was ready. The second can't.
const TRANSFERS_NEEDED: u8 = 2;

/// The progress of a node that isn't ready yet.
pub(crate) struct CatchUp {
    /// How many transfers each connected, ready peer has completed.
    transfers: BTreeMap<NodeId, u8>,
    /// When to stop waiting for a ready peer, if ever.
    pub(crate) give_up_at: Option<Time>,
}

/// What to do after a message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Wait,
    /// Ask the sender for everything that we lack.
    Fetch,
    Done,
}

impl CatchUp {
    pub(crate) fn new(now: Time, may_start_alone: bool) -> Self {
        Self { transfers: BTreeMap::new(), give_up_at: may_start_alone.then(|| now + RECOVERY_TIMEOUT) }
    }

    pub(crate) fn handle_message(&mut self, now: Time, from: NodeId, body: &Body) -> Step {
        let step = match (body, self.transfers.get_mut(&from)) {
            (Body::Hello(hello), None) if !hello.joining => {
                self.transfers.insert(from, 0);
                Step::Fetch
            }
            (Body::Delta { complete: true, .. }, Some(transfers)) => {
                *transfers += 1;
                if *transfers < TRANSFERS_NEEDED { Step::Fetch } else { Step::Done }
            }
            (Body::Delta { .. } | Body::FullState(_), Some(_)) => Step::Wait,
            _ => return Step::Wait,
        };

        self.give_up_at = self.give_up_at.map(|_| now + RECOVERY_TIMEOUT);
        step
    }

    /// Forgets a peer whose connection was closed or replaced, since it may have restarted.
    pub(crate) fn forget(&mut self, peer: NodeId) {
        self.transfers.remove(&peer);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rumormill_node::Hello;

    use super::*;

    const PEER: NodeId = NodeId(2);

    fn hello(joining: bool) -> Body {
        Body::Hello(Hello { joining, ..Hello::default() })
    }

    fn delta(complete: bool) -> Body {
        Body::Delta { complete, entries: Vec::new() }
    }

    #[test]
    fn only_a_ready_peer_completes_the_catch_up() {
        let mut catch_up = CatchUp::new(Time::ZERO, true);
        let steps = [hello(true), delta(true), delta(true), hello(false), delta(true), delta(true)]
            .map(|body| catch_up.handle_message(Time::ZERO, PEER, &body));
        assert_eq!(steps, [Step::Wait, Step::Wait, Step::Wait, Step::Fetch, Step::Fetch, Step::Done]);
    }

    #[test]
    fn a_slow_transfer_postpones_giving_up() {
        let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
        let mut catch_up = CatchUp::new(at(0), true);
        catch_up.handle_message(at(1), PEER, &hello(true));
        assert_eq!(catch_up.give_up_at, Some(at(10)));

        catch_up.handle_message(at(2), PEER, &hello(false));
        catch_up.handle_message(at(9), PEER, &delta(false));
        assert_eq!(catch_up.give_up_at, Some(at(19)));
    }
}
