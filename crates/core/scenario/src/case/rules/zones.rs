//! Validation of zones and the links between them.

use std::collections::BTreeSet;

use rumormill_protocol::Error;

use crate::{
    Scenario,
    settings::zones::{self, unknown_zone_error},
};

/// Checks the names and sizes of zones, and the pairs of zones.
pub(super) fn check(scenario: &Scenario) -> Result<(), Error> {
    for (index, zone) in scenario.zones.iter().enumerate() {
        if scenario.zones[..index].iter().any(|other| other.name == zone.name) {
            let problem = format!("defines zone `{}` twice", zone.name);
            return Err(Error::conflict("zones", problem, "give each zone a unique name"));
        }
    }

    if !scenario.zones.is_empty()
        && let Err(fraction) = zones::sizes(&scenario.zones, scenario.cluster.nodes)
    {
        let problem = format!("adds up to {fraction}% of {} nodes", scenario.cluster.nodes);
        return Err(Error::conflict("zones.nodes", problem, "adjust the zone sizes to add up to 100%"));
    }

    let mut linked = BTreeSet::new();
    for pair in &scenario.network.between {
        if let Some(name) = pair.zones.iter().find(|name| scenario.zone(name).is_none()) {
            return Err(unknown_zone_error("network.between.zones", name, &scenario.zones));
        }
        if !linked.insert(&pair.zones) {
            let problem = format!("defines the link between {} twice", pair.zones.join(" and "));
            return Err(Error::conflict("network.between", problem, "merge the two entries"));
        }
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::testing::{self, case_with};

    #[test]
    fn zones_are_proportional_and_seeds_span_them() {
        let zones =
            r#"zones=[{name="eu", nodes="50%"}, {name="us", nodes="30%"}, {name="asia", nodes="20%"}]"#;
        for nodes in [10, 11, 997] {
            let assigned = case_with(&[&format!("cluster.nodes={nodes}"), zones])
                .expect("a valid scenario")
                .zone_of_nodes();

            for (zone, fraction) in [(0, 0.5), (1, 0.3), (2, 0.2)] {
                let count = assigned.iter().filter(|own| **own == zone).count() as f64;
                assert!(
                    (count - fraction * f64::from(nodes)).abs() < 1.0,
                    "{count} of {nodes} nodes in zone {zone}"
                );
            }
            assert_eq!(assigned[..3].iter().sum::<u8>(), 3, "one in each zone");
        }
    }

    #[test]
    fn zone_sizes_that_do_not_add_up_to_all_nodes_are_rejected() {
        for (sizes, sum) in [("\"40%\",\"50%\"", "90%"), ("60,\"50%\"", "110%"), ("60,39", "99%")] {
            let sizes: Vec<_> = sizes.split(',').collect();
            let zones =
                format!("zones=[{{name=\"a\", nodes={}}}, {{name=\"b\", nodes={}}}]", sizes[0], sizes[1]);
            let error = case_with(&[&zones]).expect_err("not all nodes have a zone");
            assert_eq!(testing::conflict_key(&error), "zones.nodes");
            assert!(error.to_string().contains(sum), "{error}");
        }
        assert!(case_with(&["topology=three-zones", "cluster.nodes=7"]).is_ok());
    }

    #[test]
    fn too_many_crashes_are_rejected_with_and_without_zones() {
        let crash = r#"fault=[{at="1s", kind="crash", nodes=200}]"#;
        let [without, with] = ["none", "three-zones"].map(|topology| {
            let rejected = case_with(&[&format!("topology={topology}"), crash]);
            rejected.expect_err("there are 100 nodes").to_string()
        });
        assert_eq!(with, without);
    }

    #[test]
    fn a_scenario_with_zones_round_trips() {
        let settings = [
            "topology=three-regions",
            concat!(
                r#"fault=[{at="1s", kind="partition", for="5s", between=["zone:a", ["zone:b", 2]]}, "#,
                r#"{at="9s", kind="crash", nodes="zone:c"}]"#
            ),
        ];
        let first = case_with(&settings).expect("a valid scenario");

        let mut builder = testing::builder();
        builder.overlay(&first.to_toml()).expect("it was just printed");
        assert_eq!(builder.finish().expect("the same scenario"), first);
        assert_eq!(first.network_between(2, 0).latency, Duration::from_micros(61_500));

        let faults = &first.plan().faults;
        assert_eq!(
            (faults[0].nodes.len(), faults[1].nodes.len()),
            (68, 33),
            "zones a and b with one node of c, and c"
        );

        let unknown =
            case_with(&["fault=[{at=\"1s\", kind=\"crash\", nodes=\"zone:x\"}]"]).expect_err("no zones");
        assert_eq!(testing::conflict_key(&unknown), "fault.nodes");
        assert!(unknown.to_string().contains("`x`"), "{unknown}");
    }
}
