use crate::ScenarioError;

/// A preset: its name, and the text of its scenario file.
type BuiltInScenario = (&'static str, &'static str);

/// The preset of a file in `scenarios/`.
macro_rules! preset {
    ($name:literal) => {
        ($name, include_str!(concat!("../../../../scenarios/", $name, ".toml")))
    };
}

/// The presets by purpose.
pub const PRESETS: [(&str, &[BuiltInScenario]); 5] = [
    ("First measurements", &[preset!("idle"), preset!("writes"), preset!("crash"), preset!("join")]),
    (
        "Changes and failures of a cluster",
        &[
            preset!("churn"),
            preset!("join-storm"),
            preset!("restart"),
            preset!("rolling-restart"),
            preset!("new-address"),
            preset!("leader"),
        ],
    ),
    ("Incidents of real clusters", &[preset!("short-outage"), preset!("semi-detached")]),
    ("Formulas and papers", &[preset!("epidemic"), preset!("detection-law"), preset!("lifeguard")]),
    (
        "Defaults and examples of other commands",
        &[preset!("compare"), preset!("versions"), preset!("fleet-demo")],
    ),
];

/// The names of all presets.
pub fn presets() -> impl Iterator<Item = &'static str> {
    all().map(|(name, _)| *name)
}

fn all() -> impl Iterator<Item = &'static BuiltInScenario> {
    PRESETS.iter().flat_map(|(_, presets)| *presets)
}

/// The scenario file of a preset.
pub(crate) fn text(name: &str) -> Result<&'static str, ScenarioError> {
    if let Some((_, text)) = all().find(|(own, _)| *own == name) {
        return Ok(text);
    }
    let nearest = presets().min_by_key(|preset| strsim::osa_distance(name, preset));
    let nearest = nearest.expect("there are presets");
    let presets = presets().collect::<Vec<_>>().join(", ");
    Err(ScenarioError::UnknownPreset { name: name.escape_debug().to_string(), nearest, presets })
}
