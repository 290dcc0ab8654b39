//! Logs how the nodes' membership views change after the warm-up.

use rumormill_protocol::{Event, Time};
use rumormill_results::{Run, StatusChange, StatusChanges};

use crate::{
    collector::{Collector, End, Observation},
    time::micros,
    truth::GroundTruth,
};

impl Collector for StatusChanges {
    #[inline]
    fn observe(&mut self, at: Time, observation: &Observation<'_>, truth: &GroundTruth) {
        let Observation::Reported { node, event } = *observation else { return };
        let (status, member) = match event {
            Event::Alive(member) => ("alive", member),
            Event::Suspected(member) => ("suspect", member),
            Event::DeclaredDead(member) => ("dead", member),
            Event::Left(member) => ("left", member),
            _ => return,
        };

        if at >= truth.measured.start {
            self.add(StatusChange {
                at_us: micros(at - truth.measured.start),
                node: node.0,
                status,
                member: member.0,
            });
        }
    }

    fn finish(&self, _: &End<'_>, run: &mut Run) {
        run.recording.status_changes.clone_from(self);
    }
}
