//! The gaps in the result of nodes that do not report everything.

use rumormill_protocol::Unreported;

use crate::{Family, Gap, VariantResult, bandwidth, detection, membership};

impl Gap {
    /// The gaps of nodes that do not report something. The first one shows that they do not.
    pub fn for_unreported(unreported: Unreported) -> Vec<Self> {
        match unreported {
            Unreported::Writes => vec![Self::Family(Family::Convergence), Self::Family(Family::Staleness)],
            Unreported::Deaths => vec![Self::Family(Family::Detection)],
            Unreported::Suspicions => vec![
                detection::FIRST_SUSPECT.gap(),
                detection::FALSE_SUSPICIONS.gap(),
                membership::SUSPECT_PAIRS.gap(),
            ],
            Unreported::Hashes => vec![Self::Field("event_hash".into()), Self::Field("packet_hash".into())],
            Unreported::MessageDetails => {
                vec![bandwidth::DROPPED.gap(), bandwidth::CONTROL_MESSAGES.gap(), bandwidth::CHECKS.gap()]
            }
        }
    }

    /// The gaps of a protocol whose nodes know only some of the members.
    pub fn for_partial_views() -> Vec<Self> {
        vec![
            Self::Family(Family::Detection),
            Self::Family(Family::Membership),
            Self::Family(Family::Churn),
            Self::Field("boot.known_pairs".into()),
        ]
    }

    /// The gaps of nodes whose packets are visible, but whose messages are not.
    pub fn for_unknown_messages() -> Vec<Self> {
        vec![
            bandwidth::MESSAGES.gap(),
            bandwidth::PAYLOAD.gap(),
            Self::Field("bandwidth.layers_bytes_per_node_per_second.compressed".into()),
            bandwidth::CHECKS.gap(),
            bandwidth::DROPPED.gap(),
        ]
    }
}

impl VariantResult {
    /// Whether the nodes of the variant do not report something. Nodes that report no deaths report no suspicions either.
    pub fn lacks(&self, unreported: Unreported) -> bool {
        self.unsupported.contains(&Gap::for_unreported(unreported)[0])
            || unreported == Unreported::Suspicions && self.lacks(Unreported::Deaths)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Statistic;

    #[test]
    fn files_contain_the_paths_of_gaps() {
        let gaps = Gap::for_partial_views();
        let text = serde_json::to_string(&gaps).expect("gaps are plain data");
        assert_eq!(text, r#"["detection","membership","churn","boot.known_pairs"]"#);
        assert_eq!(serde_json::from_str::<Vec<Gap>>(&text).expect("written above"), gaps);
    }

    #[test]
    fn a_gap_covers_all_percentiles_of_its_field_and_no_other_field() {
        let variant = VariantResult {
            unsupported: Gap::for_unreported(Unreported::Suspicions),
            ..VariantResult::default()
        };
        assert!(variant.lacks(Unreported::Suspicions) && !variant.lacks(Unreported::Deaths));
        assert!(detection::FIRST_SUSPECT.at(Statistic::P99).metric().is_unreported(&variant));
        assert!(!detection::FIRST_DEAD.at(Statistic::P99).metric().is_unreported(&variant));
    }
}
