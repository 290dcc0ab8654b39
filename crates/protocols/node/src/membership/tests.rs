//! Tests the failure detector in isolation, with ten members and scripted acks.

use std::{sync::Arc, time::Duration};

use rumormill_protocol::{Contact, Event, NodeId, Output, StartParams, Status, Time, WarmBoot};

use super::Membership;
use crate::{
    context::{Config, Context, Lifeguard, NodeLifecycle, Peers},
    member_state::MemberState,
    store::WarmBootState,
    wire::{Body, Update},
};

const ME: NodeId = NodeId(0);
const SILENT: NodeId = NodeId(7);
const HELPER: NodeId = NodeId(3);

struct Script {
    cx: Context,
    membership: Membership,
    events: Vec<Event>,
    /// How late the next protocol period starts.
    late: Duration,
}

impl Script {
    /// Sets up plain SWIM, which has a 4 s suspicion timeout at ten members.
    fn new() -> Self {
        let config = Config { peers: Peers::Uniform, lifeguard: Lifeguard::OFF, ..Config::default() };
        let address = ([127, 0, 0, 1], 1).into();
        let contacts = (0..10).map(|number| Contact { id: NodeId(number), address }).collect();
        let start = StartParams::new(ME, address, 0, 1);
        let mut cx = Context::new(&Arc::new(config), &start, Time::ZERO);
        cx.members.load(Arc::new(WarmBootState::new(&Arc::new(WarmBoot::new(contacts, Vec::new())))));
        cx.lifecycle = NodeLifecycle::Running;

        let mut membership = Membership::default();
        membership.begin(&mut cx);
        Self { cx, membership, events: Vec::new(), late: Duration::ZERO }
    }

    /// Returns the messages sent since the last call.
    fn sent(&mut self) -> Vec<(NodeId, Body)> {
        let mut sent = Vec::new();
        while let Some(output) = self.cx.pop_output() {
            match output {
                Output::Send { to, message, .. } => sent.push((to, message.body)),
                Output::Event(event) => self.events.push(event),
                _ => {}
            }
        }
        sent
    }

    /// Runs one protocol period in which every member but `SILENT` acks. If `helps`, indirect probes succeed.
    fn period(&mut self, helps: bool) {
        self.cx.now = self.membership.next_period() + self.late;
        self.membership.expire_suspicions(&mut self.cx);
        self.membership.begin_period(&self.cx);
        self.membership.probe(&mut self.cx);

        for (to, body) in self.sent() {
            if let Body::Ping { seq, .. } = body
                && to != SILENT
            {
                self.membership.handle_ack(&mut self.cx, to, seq);
            }
        }

        self.cx.now += self.cx.config.probe_timeout;
        self.membership.continue_probes(&mut self.cx);
        let requests = self.sent();
        assert!(requests.len() == 3 || requests.is_empty(), "there are three helpers");
        for (to, body) in requests {
            let Body::PingRequest { seq, target, .. } = body else { panic!("{body:?} to {to}") };
            assert!(target == SILENT);
            assert!(![SILENT, ME].contains(&to));
            if helps {
                self.membership.handle_ack(&mut self.cx, to, seq);
            }
        }
    }
}

#[test]
fn a_silent_member_is_suspect_and_dead_after_the_timeout() {
    let mut script = Script::new();
    let mut suspected_at = None;
    for _ in 0..30 {
        script.period(false);
        if script.events.contains(&Event::Suspected(SILENT)) {
            suspected_at.get_or_insert(script.cx.now);
        }
        if script.events.contains(&Event::DeclaredDead(SILENT)) {
            break;
        }
    }

    let took = script.cx.now.since(suspected_at.expect("the silent member should be suspected"));
    assert!((Duration::from_secs(4)..=Duration::from_secs(5)).contains(&took), "{took:?}");
    assert_eq!(script.events, [Event::Suspected(SILENT), Event::DeclaredDead(SILENT)]);
}

#[test]
fn probe_fails_after_one_period_despite_wakeup_jitter() {
    let suspected_in = |late_ms: [u64; 2]| {
        let mut script = Script::new();
        (0..30usize).position(|period| {
            script.late = Duration::from_millis(late_ms[period % 2]);
            script.period(false);
            script.events.contains(&Event::Suspected(SILENT))
        })
    };

    let on_time = suspected_in([0, 0]);
    assert!(on_time.is_some());
    assert_eq!([[20, 10], [10, 20]].map(suspected_in), [on_time; 2]);
}

#[test]
fn a_member_that_a_helper_reaches_stays_alive() {
    let mut script = Script::new();
    (0..30).for_each(|_| script.period(true));
    assert_eq!(script.events, []);
}

#[test]
fn a_suspect_that_refutes_stays_alive() {
    let mut script = Script::new();
    while script.events.is_empty() {
        script.period(false);
    }

    let refutation = Update::new(SILENT, MemberState::alive(2));
    script.membership.apply_updates(&mut script.cx, HELPER, &[refutation]);
    script.sent();
    assert_eq!(script.events, [Event::Suspected(SILENT), Event::Alive(SILENT)]);

    script.cx.now += Duration::from_secs(60);
    script.membership.expire_suspicions(&mut script.cx);
    assert_eq!(script.cx.members.status(SILENT), Status::Alive);
}
