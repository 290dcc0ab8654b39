//! `run --list`: lists the built-in scenarios.

use rumormill_scenario::{PRESETS, presets};

use crate::terminal::output::paragraph;

/// Lists all presets by purpose.
pub(crate) fn list() -> String {
    let width = presets().map(str::len).max().unwrap_or(0);
    let mut groups = Vec::new();
    for (purpose, presets) in PRESETS {
        let mut group = format!("{purpose}:\n");
        for (name, file) in presets {
            group += &paragraph(&format!("  {name:<width$}  "), description(file));
        }
        groups.push(group);
    }
    groups.join("\n")
}

/// The first line of a preset is a comment that describes it.
fn description(file: &str) -> &str {
    file.lines().next().unwrap_or_default().trim_start_matches("# ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_preset_has_a_description_that_fits_in_a_line() {
        for (name, file) in PRESETS.iter().flat_map(|(_, presets)| presets.iter()) {
            let line = description(file);
            assert!(line.split_whitespace().count() > 3, "{name}: {line}");
            assert!(line.chars().count() <= 107, "{name}: {line}");
        }
    }
}
