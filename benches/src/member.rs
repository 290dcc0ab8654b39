use std::{collections::VecDeque, net::Ipv4Addr, sync::Arc, time::Duration};

use rumormill_node::{Body, Compression, Config, Hello, Message, Names, Node};
use rumormill_protocol::{
    Command, Contact, Entry, LinkEvent, NodeId, Output, Protocol, Start, Time, WarmBoot,
};

use crate::messages::entry;

/// After this time the node is connected to all partners and has exchanged its state with them.
const SETTLED_AFTER: Duration = Duration::from_secs(60);

/// A node that started with the complete state. The other members do not run. [`BenchNode`] answers each message
/// in their place, immediately and without new data.
#[derive(Debug)]
pub struct BenchNode {
    node: Node,
    now: Time,
    answers: VecDeque<(NodeId, Answer)>,
    written: u64,
    last_probe: Option<(NodeId, Body)>,
}

#[derive(Debug)]
enum Answer {
    Link(LinkEvent),
    Says(Body),
}

impl BenchNode {
    /// Node 0 of a cluster with this number of members, each of which wrote one value. `rotate_every` is
    /// explained at [`Config`].
    pub fn warm(members: u32, rotate_every: Duration) -> Self {
        let entries: Vec<Entry> = (0..members).map(|writer| entry(writer, 1)).collect();
        let warm = Arc::new(WarmBoot::new((0..members).map(contact).collect(), entries));
        let config = Config { rotate_every, ..Config::default() };
        let start = Start { me: NodeId(0), address: contact(0).address, generation: 0, seed: 1 };
        let node = Node::new(&Arc::new(config), &start, Time::ZERO);
        let mut member =
            Self { node, now: Time::ZERO, answers: VecDeque::new(), written: 0, last_probe: None };
        member.node.handle_command(Time::ZERO, Command::Warm(warm));
        member.settle();
        while member.now < Time::ZERO + SETTLED_AFTER {
            member.tick();
        }
        member
    }

    /// Advances the time to the node's next deadline and answers its messages. For an idle node this is one
    /// protocol
    /// period. Returns the number of messages that the node sent.
    pub fn tick(&mut self) -> usize {
        if let Some(due) = self.node.poll_timeout() {
            self.now = self.now.max(due);
        }
        self.node.handle_timeout(self.now);
        self.settle()
    }

    /// Delivers a message from another member. Returns the number of messages that the node sent in answer.
    pub fn hear(&mut self, from: NodeId, body: Body) -> usize {
        let message = Message { names: Names::Full, compression: Compression::None, body };
        self.node.handle_message(self.now, from, message);
        self.settle()
    }

    /// Lets the node write this number of values and send them to all partners. Returns the number of
    /// messages that the node sent.
    pub fn write(&mut self, values: u32) -> usize {
        for _ in 0..values {
            self.written += 1;
            let Entry { key, value, .. } = entry(0, self.written);
            self.node.handle_command(self.now, Command::Put { number: 1, key, value });
        }
        let flushed = self.now + Duration::from_secs(1);
        let mut sent = self.settle();
        while self.node.poll_timeout().is_some_and(|due| due < flushed) {
            sent += self.tick();
        }
        sent
    }

    /// The member that the node probed last, and the probe. This member could have sent the same probe,
    /// because both have
    /// the same state.
    pub fn last_probe(&self) -> Option<(NodeId, Body)> {
        self.last_probe.clone()
    }

    /// Processes the node's outputs and delivers the answers, until both queues are empty.
    fn settle(&mut self) -> usize {
        let mut sent = 0;
        loop {
            while let Some(output) = self.node.poll_output() {
                sent += usize::from(matches!(output, Output::Send { .. }));
                self.answer(output);
            }
            match self.answers.pop_front() {
                Some((peer, Answer::Link(link))) => self.node.handle_link(self.now, peer, link),
                Some((peer, Answer::Says(body))) => {
                    let message = Message { names: Names::Full, compression: Compression::None, body };
                    self.node.handle_message(self.now, peer, message);
                }
                None => return sent,
            }
        }
    }

    fn answer(&mut self, output: Output<Message>) {
        match output {
            Output::Connect(peer) => self.answers.push_back((peer, Answer::Link(LinkEvent::Up))),
            Output::Disconnect(peer) | Output::Release(peer) => {
                self.answers.push_back((peer, Answer::Link(LinkEvent::Down)));
            }
            Output::Send { to, message, .. } => match message.body {
                Body::Ping { seq, .. } => {
                    self.last_probe = Some((to, message.body));
                    self.answers.push_back((to, Answer::Says(Body::Ack { seq, updates: Vec::new() })));
                }
                Body::Hello(meet) if !meet.answer => {
                    self.answers.push_back((to, Answer::Says(Body::Hello(Hello { answer: true, ..meet }))));
                }
                Body::AskReceipt => {
                    let arrived_at_us = (self.now.nanos() / 1_000) as u32;
                    self.answers.push_back((to, Answer::Says(Body::Receipt { arrived_at_us })));
                }
                _ => {}
            },
            Output::Introduce { .. } | Output::Event(_) => {}
        }
    }
}

pub(crate) fn contact(number: u32) -> Contact {
    let ip = Ipv4Addr::from(10 << 24 | number & 0xffff);
    Contact { id: NodeId(number), address: (ip, 7_946).into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROTATE_EVERY: Duration = Duration::from_secs(1_000_000);

    #[test]
    fn an_idle_member_sends_one_probe_in_two_periods_and_passes_its_writes_on_to_all_partners() {
        let mut member = BenchNode::warm(100, ROTATE_EVERY);
        for _ in 0..50 {
            assert_eq!(member.tick() + member.tick(), 1, "one probe, which is answered");
        }
        // The first values on a connection come with a request for a receipt.
        member.write(1);
        // At most eight partners, and fewer if a member is a neighbour on two rings. The node also sends the
        // probe of
        // this second.
        assert!((6..=9).contains(&member.write(10)));
        // The node passes on writes until each partner has them, and then probes again.
        for _ in 0..4 {
            member.tick();
        }
        let (partner, probe) = member.last_probe().expect("someone is probed");
        assert_eq!(member.hear(partner, probe), 1, "the answer");
    }
}
