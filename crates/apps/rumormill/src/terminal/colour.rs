//! The colours of an answer. The library leaves them out with `NO_COLOR`, and if standard output is no terminal.

use console::Style;
use rumormill_node::SyncStrategy;
use rumormill_report::chart::{VARIANTS_MAX, own_colour};

/// The colours of charts, as numbers of a terminal's 256 colours.
const VARIANT_COLOURS: [u8; VARIANTS_MAX] =
    [32, 166, 36, 134, 168, 136, 37, 244, 164, 70, 130, 160, 99, 172, 30, 242];

/// Makes the first sentence bold and its conditions dim. Signs get a colour, and so do the names of variants in tables.
pub(super) fn paint(answer: &str) -> String {
    let mut painted = String::new();
    let mut lines = answer.lines();
    let mut style = Style::new().bold();
    for line in lines.by_ref().take_while(|line| !line.is_empty()) {
        painted += &format!("{}\n", style.apply_to(line));
        if line.ends_with('.') {
            style = Style::new().dim();
        }
    }
    for line in lines {
        painted.push('\n');
        let is_row = line.trim_start().contains("  ");
        let words: Vec<_> =
            line.split(' ').map(|word| word_style(word, is_row).apply_to(word).to_string()).collect();
        painted += &words.join(" ");
    }
    painted.trim_end().to_owned() + "\n"
}

fn word_style(word: &str, is_row: bool) -> Style {
    let name = word.trim_end_matches(',');
    let colour =
        own_colour(name).or_else(|| SyncStrategy::COMPARED.iter().position(|sync| sync.name() == name));
    match (word, colour) {
        ("✓", _) => Style::new().green(),
        ("better", _) if is_row => Style::new().green(),
        ("✗" | "!" | "WORSE" | "REGRESSION:" | "OUTSIDE", _) => Style::new().red().bold(),
        ("warning" | "reason" | "broken", _) if is_row => Style::new().yellow(),
        (_, Some(colour)) if is_row => Style::new().color256(VARIANT_COLOURS[colour]),
        _ => Style::new(),
    }
}
