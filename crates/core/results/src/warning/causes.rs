//! Which problems follow from which, so that one cause gives one warning.

use super::{Diagnostic, code::*};

/// What a saturated link or CPU, or a cluster that never formed, leads to. The remedies of these problems don't help
/// until that is fixed.
const CONGESTION: &[&str] = &[
    SPLIT_CLUSTER,
    GOSSIP_BACKLOG,
    SYNC_BEHIND,
    SHORT_WARM_UP,
    SHORT_PROBE_TIMEOUT,
    NOT_CONVERGED,
    NO_CRASH_ROUND,
    LATE_DELIVERIES,
    WARM_UP_DELIVERIES,
    DRIFT,
];

/// Each cause with its symptoms. A cause comes before any of its symptoms that is itself a cause.
const CAUSES: [(&str, &[&str]); 8] = [
    (FAILED_BOOT, CONGESTION),
    (LINK_FULL, CONGESTION),
    (CPU_FULL, CONGESTION),
    (CPU_OVERLOAD, &[GOSSIP_BACKLOG, DRIFT]),
    (SPLIT_CLUSTER, &[GOSSIP_BACKLOG, NOT_CONVERGED, NO_CRASH_ROUND, LATE_DELIVERIES, DRIFT]),
    (SYNC_BEHIND, &[GOSSIP_BACKLOG, NOT_CONVERGED, LATE_DELIVERIES, DRIFT]),
    (GOSSIP_BACKLOG, &[NOT_CONVERGED, LATE_DELIVERIES, DRIFT]),
    (SHORT_WARM_UP, &[LATE_DELIVERIES, DRIFT]),
];

/// Removes the problems that another one explains from the runs of one row.
///
/// A reason why a run is invalid can't just disappear, so its cause takes over that role.
pub(super) fn keep_root_causes(runs: &mut [Vec<Diagnostic>]) {
    for (cause, symptoms) in CAUSES {
        if !runs.iter().flatten().any(|problem| problem.code == cause) {
            continue;
        }

        let is_symptom = |problem: &Diagnostic| symptoms.contains(&problem.code.as_str());
        let invalidates = runs.iter().flatten().any(|problem| problem.invalidates && is_symptom(problem));
        for problems in runs.iter_mut() {
            problems.retain(|problem| !is_symptom(problem));
            for problem in problems.iter_mut().filter(|problem| problem.code == cause) {
                problem.invalidates |= invalidates;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(code: &str, invalidates: bool) -> Diagnostic {
        Diagnostic { code: code.to_owned(), text: String::new(), invalidates }
    }

    #[test]
    fn a_cause_in_one_run_explains_the_others_and_inherits_their_severity() {
        let mut runs = [
            vec![problem(LINK_FULL, false), problem(LATE_DELIVERIES, false)],
            vec![problem(SHORT_WARM_UP, true), problem(DIVERGED, false)],
        ];
        keep_root_causes(&mut runs);
        assert_eq!(runs, [[problem(LINK_FULL, true)], [problem(DIVERGED, false)]]);
    }
}
