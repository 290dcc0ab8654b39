use rumormill_scenario::{PRESETS, presets};

/// Lists all presets by purpose, one per line.
pub(crate) fn list() -> String {
    let width = presets().map(str::len).max().unwrap_or(0);
    let mut groups = Vec::new();
    for (purpose, presets) in PRESETS {
        let mut group = format!("{purpose}:\n");
        for (name, file) in presets {
            group += &format!("  {name:<width$}  {}\n", first_sentence(file));
        }
        groups.push(group);
    }
    groups.join("\n")
}

/// The first sentence of the comment at the start of a scenario file, without its full stop.
fn first_sentence(file: &str) -> String {
    let comment = file.lines().map_while(|line| line.strip_prefix("# "));
    let text = comment.collect::<Vec<_>>().join(" ");
    text.split(". ").next().unwrap_or_default().trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_preset_has_a_sentence_that_fits_in_a_line() {
        for line in list().lines().filter(|line| line.starts_with("  ")) {
            assert!(line.split_whitespace().count() > 4 && line.chars().count() <= 125, "{line}");
        }
    }
}
