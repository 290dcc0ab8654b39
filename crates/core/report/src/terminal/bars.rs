//! Horizontal bars made of Unicode block characters.

/// Length of a full bar, in columns.
const FULL_BAR_COLUMNS: usize = 50;

/// Draws a bar at a resolution of one eighth of a column. Any nonzero fraction is visible.
pub(crate) fn bar(fraction: f64, columns_max: usize) -> String {
    const EIGHTHS: [&str; 8] = ["", "▏", "▎", "▍", "▌", "▋", "▊", "▉"];
    let eighths = (fraction * (FULL_BAR_COLUMNS.min(columns_max) * 8) as f64).round() as usize;
    let eighths = if fraction > 0.0 { eighths.max(1) } else { eighths };
    "█".repeat(eighths / 8) + EIGHTHS[eighths % 8]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_length_of_a_bar_is_proportional_to_its_fraction() {
        assert_eq!(bar(1.0, 80), "█".repeat(FULL_BAR_COLUMNS));
        assert_eq!(bar(0.5, 80), "█".repeat(FULL_BAR_COLUMNS / 2));
        assert_eq!(bar(0.51, 80), "█".repeat(25) + "▌");
        assert_eq!(bar(0.5, 20), "█".repeat(10));
        assert_eq!(bar(0.0, 80), "");
        assert_eq!(bar(1e-9, 80), "▏");
    }
}
