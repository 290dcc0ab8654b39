//! Events that had not reached all nodes when the run ended.

use rumormill_protocol::units::count;

use super::Conditions;
use crate::{ConsensusResult, OpenReason, Problem, Summary, VariantResult, Verdict};

pub(super) fn judge(verdict: &mut Verdict, variant: &VariantResult, conditions: &Conditions) {
    let VariantResult { churn, election, consensus, .. } = variant;
    let writes = variant.convergence.unconverged_writes;
    let unmade = variant.convergence.unmade_writes;
    let failures = variant.detection.undetected;
    // A join also counts if the new node did not know all nodes.
    let passages = missing(&churn.known_us).max(missing(&churn.knows_us)) + missing(&churn.missed_us);
    let absent = missing(&churn.restart_missing_us);
    let without_data = missing(&churn.data_us);
    let slots = consensus.as_ref().map_or(0, |consensus| missing(&consensus.agreement_us));
    // Without any leader, no node could follow one.
    let has_led = conditions.leaderless.is_none();
    let not_following = election.filter(|_| has_led).map_or(0, |election| election.not_following);
    let wrongly_gone = variant.membership.wrongly_gone_pairs;
    #[rustfmt::skip]
    let left = [
        (writes, "write had not reached all nodes", "writes had not reached all nodes"),
        (unmade, "scheduled write had not been made", "scheduled writes had not been made"),
        (failures, "failure was not known to all nodes", "failures were not known to all nodes"),
        (passages, "join or leave was not known to all nodes", "joins and leaves were not known to all nodes"),
        (absent, "restarted node was still missing", "restarted nodes were still missing"),
        (without_data, "restarted or new node lacked older data", "restarted or new nodes lacked older data"),
        (slots, "slot was not settled at all nodes", "slots were not settled at all nodes"),
        (not_following, "live node followed no leader", "live nodes followed no leader"),
        (wrongly_gone, "live node was considered dead by another", "pairs of live nodes had one that considered the other dead"),
    ];
    let mut phrases = Vec::new();
    for (number, singular, plural) in left {
        match number {
            0 => {}
            1 => phrases.push(format!("one {singular}")),
            _ => phrases.push(format!("{} {plural}", count(number))),
        }
    }
    if phrases.is_empty() {
        return;
    }
    let timed = failures + passages + absent + without_data;
    let bounds = if writes + slots + timed > 0 {
        "Missing events count with their waiting time, which is a lower bound (marked >). "
    } else {
        ""
    };
    let lost_writes = if conditions.may_lose_writes { writes } else { 0 };
    let without_majority = consensus.as_ref().map_or(0, without_majority);
    let open_slots = if slots == without_majority { 0 } else { slots };
    let can_arrive = writes - lost_writes + open_slots + timed + not_following + wrongly_gone;
    let mut advice = Vec::new();
    if lost_writes > 0 {
        advice.push("Nodes may never get writes that they missed.");
    }
    if unmade > 0 {
        advice.push("The nodes that should make writes were down or stood still.");
    }
    if without_majority > 0 {
        advice.push("Nodes cannot agree on a value while most of them are down.");
    }
    if can_arrive > 0 {
        advice.push(if advice.is_empty() {
            "Make phases.cool_down longer, or check whether faults or packet loss prevent this."
        } else {
            "For the rest, make phases.cool_down longer, or check whether faults or packet loss prevent this."
        });
    }
    // So many primaries are gone that the others cannot agree on anything.
    if variant.shards.as_ref().is_some_and(|shards| 2 * shards.unserved_at_end >= shards.shards) {
        advice = vec!["A failover needs the votes of most primaries, so a longer run does not help."];
    }
    verdict.add(Problem::warning(format!(
        "When the run ended, {}. {bounds}{}",
        phrases.join(", "),
        advice.join(" ")
    )));
}

/// Slots that no node settled, because at least half of the nodes had lost their votes.
fn without_majority(consensus: &ConsensusResult) -> u64 {
    let lost = consensus.open.iter().filter(|open| open.reason == OpenReason::VotesLost);
    lost.map(|open| open.slots.len() as u64).sum()
}

fn missing(times: &Summary) -> u64 {
    times.at_least.map_or(0, |all| all.missing)
}
