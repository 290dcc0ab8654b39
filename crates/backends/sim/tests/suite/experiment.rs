//! Experiments built from the presets.

use std::sync::Arc;

use rumormill_coordinator::Variant;
use rumormill_scenario::presets;
use rumormill_sim::Sim;

use crate::simulated::registry;

#[test]
fn presets_have_no_unused_settings() {
    let registry = registry();
    for preset in presets() {
        let mut builder = registry.builder();
        builder.apply_preset(preset).expect("a preset");
        builder.set("on=sim").expect("a backend");
        for point in builder.into_matrix(|_| Ok(())).expect("a valid scenario").cases {
            let factory = registry.named(&point.protocol).expect("a protocol");
            let sim = Arc::new(Sim::default());
            let unused = Variant::new(point, Some(factory), sim).unused_settings(&registry);
            assert_eq!(unused, [""; 0], "{preset}");
        }
    }
}
