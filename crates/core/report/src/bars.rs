use rumormill_metrics::{Basis, VariantResult, VerdictStatus};
use rumormill_protocol::{text::width, units};

/// Length of a full bar, in columns.
const FULL: usize = 50;

/// Bars with the bytes that each variant sends, on a common scale. Variants that are not valid are marked.
pub(crate) fn bars(variants: &[VariantResult]) -> String {
    let largest = variants.iter().map(VariantResult::wire_rate).fold(0.0, f64::max);
    if variants.len() < 2 || largest <= 0.0 {
        return String::new();
    }
    let name_width = variants.iter().map(|variant| width(&variant.name)).max().unwrap_or(0);
    let mut lines = "Bandwidth: bytes that a node sends per second\n".to_owned();
    for variant in variants {
        let mut line = format!(
            "  {:<name_width$}  {} {}",
            variant.name,
            bar(variant.wire_rate() / largest),
            units::bytes_per_second(variant.wire_rate())
        );
        if !variant.verdict.trusts(Basis::Bytes) {
            let is_saturated = variant.verdict.status == VerdictStatus::Saturated;
            line += if is_saturated { ", not valid: saturated" } else { ", not valid: incomplete" };
        }
        lines += &(line + "\n");
    }
    lines
}

/// A bar for a share of the maximum, with a resolution of one eighth of a column. Every share above 0 is
/// visible.
pub(crate) fn bar(share: f64) -> String {
    const EIGHTHS: [&str; 8] = ["", "▏", "▎", "▍", "▌", "▋", "▊", "▉"];
    let eighths = (share * (FULL * 8) as f64).round() as usize;
    let eighths = if share > 0.0 { eighths.max(1) } else { eighths };
    "█".repeat(eighths / 8) + EIGHTHS[eighths % 8]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_length_of_a_bar_is_proportional_to_its_share() {
        assert_eq!(bar(1.0), "█".repeat(FULL));
        assert_eq!(bar(0.5), "█".repeat(FULL / 2));
        assert_eq!(bar(0.51), "█".repeat(25) + "▌");
        assert_eq!(bar(0.0), "");
        assert_eq!(bar(1e-9), "▏");
    }
}
