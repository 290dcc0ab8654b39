//! `run --list`: lists the built-in scenarios.

use rumormill_scenario::{PRESETS, description, presets};

/// Lists all presets by purpose, one per line.
pub(crate) fn list() -> String {
    let width = presets().map(str::len).max().unwrap_or(0);
    let mut groups = Vec::new();
    for (purpose, presets) in PRESETS {
        let mut group = format!("{purpose}:\n");
        for (name, file) in presets {
            group += &format!("  {name:<width$}  {}\n", description(file));
        }
        groups.push(group);
    }
    groups.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_preset_has_a_description_that_fits_in_a_line() {
        for line in list().lines().filter(|line| line.starts_with("  ")) {
            assert!(line.split_whitespace().count() > 4, "{line}");
            assert!(line.chars().count() <= 126, "{line}");
        }
    }
}
