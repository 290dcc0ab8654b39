//! File names derived from the names of rows.

/// The maximum length of a row's name in a file name.
const MAX_STEM_LENGTH: usize = 120;

/// Converts row names to file name prefixes that are unique even on case-insensitive file systems. They
/// contain only letters, digits, `-`, `_`, `=` and `.`.
pub(super) fn stems(names: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut stems: Vec<String> = Vec::new();
    let mut taken = std::collections::BTreeSet::new();
    for name in names {
        let wanted = stem(&name);
        let mut unique = wanted.clone();
        let mut suffix = 2;
        while !taken.insert(unique.to_lowercase()) {
            unique = format!("{wanted}-{suffix}");
            suffix += 1;
        }
        stems.push(unique);
    }
    stems
}

fn stem(name: &str) -> String {
    let name: String = name.chars().take(MAX_STEM_LENGTH).collect();
    let stem = name.replace(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '-' | '_' | '.' | '='), "-");
    let stem = stem.trim_start_matches(['.', '-']).trim_end_matches('.');
    if stem.is_empty() { "variant-".to_owned() } else { stem.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_stems_contain_only_safe_characters() {
        for (name, expected) in [
            ("delta", "delta"),
            ("nodes=100,loss=0.01", "nodes=100-loss=0.01"),
            ("../../etc/passwd", "etc-passwd"),
            ("a\\b:c*?\"<>|", "a-b-c------"),
            ("", "variant-"),
            ("ende.", "ende"),
        ] {
            assert_eq!(stem(name), expected);
        }
        assert_eq!(stem(&"ä".repeat(500)).len(), "variant-".len());
        assert_eq!(stem(&"x".repeat(500)).len(), MAX_STEM_LENGTH);
    }
}
