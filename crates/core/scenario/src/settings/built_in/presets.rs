//! The built-in scenarios for `--preset`.

use std::time::Duration;

use itertools::Itertools;
use rumormill_protocol::Error;

/// The `cluster.age` of all presets and of load tests.
pub const PRESET_AGE: Duration = Duration::from_secs(3_600);

/// A preset's name and TOML source.
type BuiltInScenario = (&'static str, &'static str);

/// Embeds a file from `presets/`.
macro_rules! preset {
    ($name:literal) => {
        ($name, include_str!(concat!("../../../presets/", $name, ".toml")))
    };
}

/// The presets, grouped under their headings in `rumormill run --list`.
pub const PRESETS: [(&str, &[BuiltInScenario]); 3] = [
    ("Basics", &[preset!("idle"), preset!("writes"), preset!("crash"), preset!("join"), preset!("gate")]),
    (
        "Churn and failures",
        &[
            preset!("churn"),
            preset!("join-storm"),
            preset!("restart"),
            preset!("rolling-restart"),
            preset!("leader"),
            preset!("versions"),
        ],
    ),
    ("Catch-up", &[preset!("new-node"), preset!("outage"), preset!("partition")]),
];

/// The names of all presets.
pub fn presets() -> impl Iterator<Item = &'static str> {
    all().map(|(name, _)| *name)
}

pub(crate) fn all() -> impl Iterator<Item = &'static BuiltInScenario> {
    PRESETS.iter().flat_map(|(_, presets)| *presets)
}

/// Looks up a preset's TOML source.
pub(crate) fn text(name: &str) -> Result<&'static str, Error> {
    if let Some((_, text)) = all().find(|(candidate, _)| *candidate == name) {
        return Ok(text);
    }
    let nearest = presets().min_by_key(|preset| strsim::osa_distance(name, preset));
    let nearest = nearest.expect("there are presets");
    let presets = presets().join(", ");
    Err(Error::input(format!("unknown preset `{}`", name.escape_debug()))
        .hint(format!("did you mean `{nearest}`? Available presets: {presets}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing;

    #[test]
    fn all_presets_have_the_same_age() {
        for name in presets() {
            assert_eq!(
                testing::preset(name).finish().expect("a valid preset").cluster.age,
                PRESET_AGE,
                "{name}"
            );
        }
    }
}
