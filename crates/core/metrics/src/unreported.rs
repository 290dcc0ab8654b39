//! Marks the metrics that some kinds of nodes can't report.

use rumormill_protocol::UnreportedData;

use crate::{MetricGroup, UnsupportedMetric, VariantResult, bandwidth, detection};

impl UnsupportedMetric {
    /// The metrics that depend on `unreported`. The first one serves as the marker for
    /// [`VariantResult::lacks`].
    pub fn for_unreported(unreported: UnreportedData) -> Vec<Self> {
        match unreported {
            UnreportedData::Writes => {
                vec![Self::Group(MetricGroup::Convergence)]
            }
            UnreportedData::Deaths => vec![Self::Group(MetricGroup::Detection)],
            UnreportedData::Suspicions => vec![
                detection::FIRST_SUSPECT.as_unsupported(),
                detection::FALSE_SUSPICIONS.as_unsupported(),
                Self::Field("membership.suspect_entries".into()),
            ],
            UnreportedData::Hashes => {
                vec![Self::Field("event_hash".into()), Self::Field("packet_hash".into())]
            }
            UnreportedData::MessageDetails => {
                vec![bandwidth::DROPPED.as_unsupported(), bandwidth::CONTROL_MESSAGES.as_unsupported()]
            }
        }
    }

    /// The metrics that are unavailable when nodes have partial membership views.
    pub fn for_partial_views() -> Vec<Self> {
        vec![
            Self::Group(MetricGroup::Detection),
            Self::Group(MetricGroup::Membership),
            Self::Group(MetricGroup::Churn),
            Self::Field("boot.live_member_entries".into()),
        ]
    }

    /// The metrics that are unavailable when we can see packets but not messages.
    pub fn for_opaque_packets() -> Vec<Self> {
        vec![
            bandwidth::MESSAGES.as_unsupported(),
            bandwidth::PAYLOAD.as_unsupported(),
            bandwidth::DROPPED.as_unsupported(),
        ]
    }
}

impl VariantResult {
    /// Whether the variant's nodes omit this kind of report. Omitting failures implies omitting suspicions.
    pub fn lacks(&self, unreported: UnreportedData) -> bool {
        self.unsupported.contains(&UnsupportedMetric::for_unreported(unreported)[0])
            || unreported == UnreportedData::Suspicions && self.lacks(UnreportedData::Deaths)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Statistic;

    #[test]
    fn unsupported_metrics_serialize_as_paths() {
        let gaps = UnsupportedMetric::for_partial_views();
        let text = serde_json::to_string(&gaps).expect("serialization cannot fail");
        assert_eq!(text, r#"["detection","membership","churn","boot.live_member_entries"]"#);
        assert_eq!(
            serde_json::from_str::<Vec<UnsupportedMetric>>(&text).expect("serialized output should parse"),
            gaps
        );
    }

    #[test]
    fn unsupported_field_covers_only_its_own_percentiles() {
        let variant = VariantResult {
            unsupported: UnsupportedMetric::for_unreported(UnreportedData::Suspicions),
            ..VariantResult::default()
        };
        assert!(variant.lacks(UnreportedData::Suspicions));
        assert!(!variant.lacks(UnreportedData::Deaths));
        assert!(detection::FIRST_SUSPECT.at(Statistic::P99).metric().is_unreported(&variant));
        assert!(!detection::FIRST_DEAD.at(Statistic::P99).metric().is_unreported(&variant));
    }
}
