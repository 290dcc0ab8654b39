//! Encoding of the nodes' membership views and version vectors.

use std::iter;

use rumormill_coordinator::Inspection;
use rumormill_protocol::{NodeId, Status};
use serde::{Deserialize, Serialize};

/// Node inspections with run-length encoded membership views.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct EncodedInspections(Vec<EncodedInspection>);

#[derive(Debug, Serialize, Deserialize)]
struct EncodedInspection {
    node: NodeId,
    views: Vec<EqualMembers>,
    versions: Vec<u64>,
}

/// Consecutive members with the same status and generation.
#[derive(Debug, Serialize, Deserialize)]
struct EqualMembers {
    count: u32,
    status: Status,
    generation: u32,
}

impl EncodedInspections {
    pub(crate) fn from_inspections(inspections: &[Inspection]) -> Self {
        let mut all = Vec::new();
        for inspection in inspections {
            let mut views = Vec::<EqualMembers>::new();
            for (&status, &generation) in inspection.statuses.iter().zip(&inspection.generations) {
                match views.last_mut().filter(|view| view.status == status && view.generation == generation) {
                    Some(view) => view.count += 1,
                    None => views.push(EqualMembers { count: 1, status, generation }),
                }
            }

            all.push(EncodedInspection {
                node: inspection.node,
                views,
                versions: inspection.versions.clone(),
            });
        }
        Self(all)
    }

    /// Decodes the inspections. Returns `None` unless there are at most `nodes` of them, each with exactly
    /// `members` members and `writers` writers.
    pub(crate) fn read(self, nodes: usize, members: usize, writers: usize) -> Option<Vec<Inspection>> {
        if self.0.len() > nodes {
            return None;
        }

        let mut inspections = Vec::new();
        for EncodedInspection { node, views, versions } in self.0 {
            let all: u64 = views.iter().map(|view| u64::from(view.count)).sum();
            if all != members as u64 || versions.len() != writers {
                return None;
            }

            let mut statuses = Vec::new();
            let mut generations = Vec::new();
            for EqualMembers { count, status, generation } in views {
                statuses.extend(iter::repeat_n(status, count as usize));
                generations.extend(iter::repeat_n(generation, count as usize));
            }
            inspections.push(Inspection { node, statuses, generations, versions });
        }

        Some(inspections)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn views_round_trip_and_wrong_dimensions_are_rejected() {
        let statuses =
            vec![Status::Alive, Status::Alive, Status::Dead, Status::Left, Status::Unknown, Status::Suspect];
        let generations = vec![0, 0, 0, 1, 0, 0];
        let inspection = Inspection { node: NodeId(4), statuses, generations, versions: vec![7, 9] };
        let all = [inspection.clone(), Inspection { node: NodeId(5), ..inspection }];

        assert_eq!(EncodedInspections::from_inspections(&all).read(2, 6, 2), Some(all.to_vec()));
        for (nodes, members, writers) in [(1, 6, 2), (2, 5, 2), (2, 7, 2), (2, 6, 1)] {
            assert_eq!(EncodedInspections::from_inspections(&all).read(nodes, members, writers), None);
        }
    }
}
