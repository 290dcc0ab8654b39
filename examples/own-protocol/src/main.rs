//! A minimal custom protocol. Once per period, each node sends a heartbeat with its latest writes to every
//! peer. A peer is suspected after three silent periods and declared dead after three more. For brevity,
//! there are no joins, leaves or restarts; see `crates/protocols/alternatives` for those.
//!
//!     cargo run --release -p own-protocol -- compare --protocol rumormill,mine --nodes 50 --on sim
//!     cargo run --release -p own-protocol -- run --preset crash --protocol mine --nodes 20 --on local

use std::{collections::BTreeMap, collections::VecDeque, mem, process::ExitCode, time::Duration};

use rumormill::{Registry, protocol::*};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;

fn main() -> ExitCode {
    rumormill::run_command_line(&registry())
}

/// The built-in protocols plus `mine`.
fn registry() -> Registry {
    let mut registry = rumormill::standard_registry();
    registry.add::<Mine>();
    registry
}

/// This protocol's `[node]` settings, available to scenario files, `--set` and `rumormill keys`.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MySettings {
    /// Interval between a node's heartbeats.
    #[default(Duration::from_secs(1))]
    #[serde(with = "settings::Interval")]
    pub heartbeat_interval: Duration,
}

impl Settings for MySettings {
    fn subject(&self) -> Subject {
        Subject {
            period: self.heartbeat_interval,
            supports: Features::default() - Features::JOINS - Features::LEAVES,
            ..Subject::default()
        }
    }
}

impl ProtocolSpec for Mine {
    const NAME: &'static str = "mine";
    type Settings = MySettings;

    fn config(settings: &MySettings, _: &ClusterShape) -> Duration {
        settings.heartbeat_interval
    }
}

struct Mine {
    start: StartParams,
    period: Duration,
    /// When the next heartbeat is due. `None` until the node starts.
    next: Option<Time>,
    /// Each member's status, applied write count and last heartbeat time.
    members: BTreeMap<NodeId, (Status, u64, Time)>,
    values: BTreeMap<(NodeId, Key), Value>,
    /// The latest writes of this node, newest first. At most [`MAX_OWN`], so that they fit in one message.
    own: VecDeque<(u64, Key, Value)>,
    outputs: VecDeque<Output<Gossip>>,
}

const MAX_OWN: usize = 15;
const MAX_VALUES: usize = 1 << 20;

impl Protocol for Mine {
    type Config = Duration;
    type Message = Gossip;

    fn new(period: &Duration, start: &StartParams, _: Time) -> Self {
        let (members, values, own, outputs) = Default::default();
        Self { start: *start, period: *period, next: None, members, values, own, outputs }
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        let StartParams { me, seed, .. } = self.start;
        match (command, self.next) {
            (Command::WarmBoot(warm), None) => {
                // Add jitter, so that nodes that start together don't send in lockstep.
                self.next = Some(now + self.period.mul_f64(seed as f64 / u64::MAX as f64));
                let version = |id| warm.log(id).last().map_or(0, |entry| entry.dot.counter);
                let ids = || warm.members.iter().map(|contact| contact.id);
                self.members = ids().map(|id| (id, (Status::Alive, version(id), now))).collect();
                // In each pair, the node with the lower ID dials and the other keeps the connection open.
                self.outputs.extend(ids().filter(|id| *id > me).map(Output::Pin));
            }
            (Command::Put { request_id, key, value }, Some(_)) => {
                let counter = self.version(me) + 1;
                let dot = Dot { writer: me, counter };
                self.outputs.push_back(Output::Event(Event::Wrote { request_id, dot }));
                self.own.push_front((counter, key.clone(), value.clone()));
                self.own.truncate(MAX_OWN);
                self.take(me, counter, key, value);
            }
            (Command::Delete { request_id, .. }, Some(_)) => {
                self.outputs.push_back(Output::Event(Event::Rejected {
                    request_id,
                    rejection: RejectReason::Unsupported,
                }));
            }
            _ => {}
        }
    }

    fn handle_connection_event(&mut self, _: Time, peer: NodeId, link: ConnectionEvent) {
        if link == ConnectionEvent::Up {
            self.outputs.push_back(Output::Pin(peer));
        }
    }

    fn handle_message(&mut self, now: Time, from: NodeId, Gossip(writes): Gossip) {
        let Some((status, _, heard)) = self.members.get_mut(&from) else { return };
        *heard = now;
        let is_new_update = mem::replace(status, Status::Alive) != Status::Alive;
        if is_new_update {
            self.outputs.push_back(Output::Event(Event::Alive(from)));
        }
        writes.into_iter().for_each(|(counter, key, value)| self.take(from, counter, key, value));
    }

    fn handle_timeout(&mut self, now: Time) {
        let Some(due) = self.next.filter(|due| *due <= now) else { return };
        // After a pause we can't tell whether our peers were silent, so reset their timers.
        let slept = now - due > self.period;
        self.next = Some(if slept { now } else { due } + self.period);
        let gossip = Gossip(self.own.iter().rev().cloned().collect());
        for (&to, (status, _, heard)) in self.members.iter_mut().filter(|(id, _)| **id != self.start.me) {
            *heard = if slept { now } else { *heard };
            let (then, event) = match (*status, now - *heard) {
                (Status::Alive, silent) if silent > self.period * 3 => {
                    (Status::Suspect, Event::Suspected(to))
                }
                (Status::Suspect, silent) if silent > self.period * 6 => {
                    (Status::Dead, Event::DeclaredDead(to))
                }
                (same, _) => (same, Event::Alive(to)),
            };
            let is_new_update = mem::replace(status, then) != then;
            if is_new_update {
                self.outputs.push_back(Output::Event(event));
            }
            let channel = Channel::Stream;
            let category = MessageCategory::Probe;
            let message = gossip.clone();
            self.outputs.push_back(Output::Send { to, channel, category, message });
        }
    }

    fn poll_output(&mut self) -> Option<Output<Gossip>> {
        self.outputs.pop_front()
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.next
    }

    fn view(&self) -> &dyn View {
        self
    }
}

impl Mine {
    /// Applies a write unless it is a duplicate. Each writer's writes arrive in order.
    fn take(&mut self, writer: NodeId, counter: u64, key: Key, value: Value) {
        let Some((_, version, _)) = self.members.get_mut(&writer) else { return };
        if counter > *version && self.values.len() < MAX_VALUES {
            let applied = Event::Applied(Dot { writer, counter });
            if writer != self.start.me {
                self.outputs.push_back(Output::Event(applied));
            }
            self.values.insert((writer, key), value);
            *version = counter;
        }
    }
}

impl View for Mine {
    fn status(&self, member: NodeId) -> Status {
        self.members.get(&member).map_or(Status::Unknown, |(status, ..)| *status)
    }

    fn generation_of(&self, _: NodeId) -> u32 {
        0
    }

    fn alive(&self) -> usize {
        self.members.values().filter(|(status, ..)| *status != Status::Dead).count()
    }

    fn version(&self, writer: NodeId) -> u64 {
        self.members.get(&writer).map_or(0, |(_, version, _)| *version)
    }
}

/// A heartbeat carrying the counter, key and value of the sender's latest writes.
#[derive(Clone, Serialize, Deserialize)]
struct Gossip(Vec<(u64, Key, Value)>);

impl SerdeMessage for Gossip {}

#[cfg(test)]
mod tests {
    use rumormill::metric;

    use super::*;

    #[test]
    fn all_nodes_know_of_a_crash_within_10_s() {
        let settings = ["protocol=mine", "cluster.nodes=100", "fault.nodes=1"];
        let metrics = rumormill::simulate(&registry(), "crash", &settings).expect("it runs").metrics;
        assert_eq!(metrics.number(metric::UNDETECTED), Some(0.0));
        assert!(metrics.number(metric::DETECTION).is_some_and(|seconds| seconds <= 10.0), "{metrics:?}");
    }
}
