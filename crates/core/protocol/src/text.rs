//! Plain-text formatting helpers.

use crate::printable;

/// Maximum line length of a report.
pub const WIDTH: usize = 100;

/// Returns the display width of `text`, assuming one column per character.
pub fn width(text: &str) -> usize {
    text.chars().count()
}

/// Joins words as `a, b and c`.
pub fn list(words: &[String]) -> String {
    match words {
        [first @ .., last] if !first.is_empty() => format!("{} and {last}", first.join(", ")),
        _ => words.concat(),
    }
}

/// Wraps `text` to [`WIDTH`] columns, with `first` as a prefix and a hanging indent of the same width. Words
/// are never split.
pub fn paragraph(first: &str, text: &str) -> String {
    paragraph_with_width(WIDTH, first, text)
}

/// Like [`paragraph`], but wraps to `columns`.
pub fn paragraph_with_width(columns: usize, first: &str, text: &str) -> String {
    let indent = width(first);
    let mut lines = first.to_owned();
    let mut column = indent;

    let text = printable(&text.replace(['\n', '\t'], " "));
    for word in text.split_whitespace() {
        if column > indent && column + 1 + width(word) > columns {
            lines += &format!("\n{:indent$}", "");
            column = indent;
        }

        let gap = if column > indent { " " } else { "" };
        lines += gap;
        lines += word;
        column += gap.len() + width(word);
    }

    lines.trim_end().to_owned() + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrapping_keeps_all_words_and_respects_the_width() {
        let text = "gossip µs ".repeat(60);
        let wrapped = paragraph("  note  ", &text);
        assert!(wrapped.lines().all(|line| width(line) <= WIDTH));
        assert!(
            wrapped
                .lines()
                .skip(1)
                .all(|line| line.starts_with("        g") || line.starts_with("        µ"))
        );

        let words: Vec<_> = wrapped.split_whitespace().skip(1).collect();
        assert_eq!(words, text.split_whitespace().collect::<Vec<_>>());
    }

    #[test]
    fn a_word_longer_than_a_line_is_not_broken() {
        let word = "x".repeat(150);
        assert_eq!(paragraph("- ", &format!("a {word} b")), format!("- a\n  {word}\n  b\n"));
    }
}
