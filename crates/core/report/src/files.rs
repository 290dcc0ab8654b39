//! Creates file names from the names of variants.

/// The maximum length of a variant's name in a file name.
const STEM_MAX: usize = 64;

/// The file name prefixes of variants with these names, in the same order. They contain only letters, digits, `-`,
/// `_` and `.`. The prefixes are unique even if upper and lower case are the same.
pub(crate) fn stems<'a>(variants: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let mut stems: Vec<String> = Vec::new();
    for name in variants {
        let wanted = stem(name);
        let mut unique = wanted.clone();
        let mut suffix = 2;
        while stems.iter().any(|other| other.eq_ignore_ascii_case(&unique)) {
            unique = format!("{wanted}-{suffix}");
            suffix += 1;
        }
        stems.push(unique);
    }
    stems
}

fn stem(name: &str) -> String {
    let name: String = name.chars().take(STEM_MAX).collect();
    let stem = name.replace(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '-' | '_' | '.'), "-");
    let stem = stem.trim_start_matches(['.', '-']).trim_end_matches('.');
    if stem.is_empty() { "variant-".to_owned() } else { stem.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_contain_only_plain_characters() {
        for (name, expected) in [
            ("delta", "delta"),
            ("nodes=100,loss=0.01", "nodes-100-loss-0.01"),
            ("../../etc/passwd", "etc-passwd"),
            ("a\\b:c*?\"<>|", "a-b-c------"),
            ("", "variant-"),
            ("ende.", "ende"),
        ] {
            assert_eq!(stem(name), expected);
        }
        assert_eq!(stem(&"ä".repeat(500)).len(), "variant-".len());
        assert_eq!(stem(&"x".repeat(500)).len(), STEM_MAX);
    }
}
