//! Compares the final membership views with the ground truth.

use rumormill_net::Inspection;
use rumormill_protocol::{NodeId, Status, Time};
use rumormill_results::{MembershipResult, Run};

use crate::{
    collector::{Collector, End, Observation},
    truth::{Generations, GroundTruth},
};

#[derive(Debug, Default)]
pub(crate) struct MembershipCollector(MembershipResult);

impl Collector for MembershipCollector {
    #[inline]
    fn observe(&mut self, _: Time, observation: &Observation<'_>, truth: &GroundTruth) {
        if let Observation::Inspected { members, inspections } = *observation {
            add(&mut self.0, &truth.generations, members, inspections);
        }
    }

    fn finish(&self, _: &End<'_>, run: &mut Run) {
        run.details.membership = self.0;
    }
}

/// Adds the final view that live nodes have of these members. Ignores inspections of nodes that are down. The
/// members include the observer itself.
fn add(
    membership: &mut MembershipResult,
    generations: &Generations,
    members: &[NodeId],
    inspections: &[Inspection],
) {
    let mut observers = 0;
    for inspection in inspections.iter().filter(|inspection| generations.is_up_now(inspection.node)) {
        observers += 1;
        for ((&member, &status), &generation) in
            members.iter().zip(&inspection.statuses).zip(&inspection.generations)
        {
            if !generations.is_up_now(member) {
                let phantom = matches!(status, Status::Alive | Status::Suspect);
                membership.undetected_dead_entries += u64::from(phantom);
                continue;
            }

            *match status {
                Status::Alive => &mut membership.alive_entries,
                Status::Suspect => &mut membership.suspect_entries,
                Status::Dead | Status::Left => &mut membership.false_positive_entries,
                Status::Unknown => &mut membership.unknown_entries,
            } += 1;
            let old = status != Status::Unknown && generation < generations.generation(member);
            membership.stale_generation_entries += u64::from(old);
        }
    }

    membership.observers = membership.observers.max(observers);
    membership.members += members.len() as u64;
}
