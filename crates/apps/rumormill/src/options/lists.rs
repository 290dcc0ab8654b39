//! Parses the comma-separated option values that define a parameter sweep.

use rumormill_protocol::Error;
use rumormill_scenario::ScenarioBuilder;

/// Splits a value at commas outside of brackets, braces and quotes. Multiline values are never split.
pub(super) fn items(value: &str) -> Vec<&str> {
    let mut depth = 0_usize;
    let mut quote = None;
    let is_one_line = !value.contains('\n');
    let separates = |letter| {
        match (quote, letter) {
            (Some(open), _) if letter == open => quote = None,
            (None, '"' | '\'') => quote = Some(letter),
            (None, '[' | '{') => depth += 1,
            (None, ']' | '}') => depth = depth.saturating_sub(1),
            _ => {}
        }
        is_one_line && letter == ',' && depth == 0 && quote.is_none()
    };

    value.split(separates).map(str::trim).collect()
}

/// Sweeps `key` over `items`. Errors are prefixed with `option`, the argument as the user typed it.
pub(super) fn set(
    builder: &mut ScenarioBuilder,
    option: &str,
    key: &str,
    items: &[&str],
) -> Result<(), Error> {
    if let Some(meant) = suggest_number(items) {
        let problem = format!("{option}: a comma separates list items and can't be part of a number");
        return Err(Error::input(problem).hint(format!("did you mean `{meant}`?")));
    }
    if items.contains(&"") {
        return Err(Error::input(format!("{option}: the list has an empty item"))
            .hint("separate values with a single comma and no spaces"));
    }

    builder.set_axis(key, items).map_err(|error| {
        let error = error.context(option);
        let number = items.concat();
        if number.parse::<u64>().is_ok() && items[1..].iter().all(|group| group.len() == 3) {
            return error
                .hint(format!("a comma separates list items; for a single number, write `{number}`"));
        }
        error
    })
}

/// The number that the user probably meant, if a comma was a thousands separator or a decimal comma.
/// An item with a leading zero reveals this: `1,000` gives `1k`, and `0,05` gives `0.05`.
fn suggest_number(items: &[&str]) -> Option<String> {
    let digits = |item: &str| item.bytes().take_while(u8::is_ascii_digit).count();
    let continues = |item: &&str| item.starts_with('0') && digits(item) > 1;
    let start = items.windows(2).position(|pair| digits(pair[0]) == pair[0].len() && continues(&pair[1]))?;
    if digits(items[start + 1]) != 3 || items[start] == "0" {
        return Some(items[start..start + 2].join("."));
    }

    let groups = items[start + 1..].iter().take_while(|item| continues(item)).count();
    let number = items[start..=start + groups].concat();
    let short = [("000000", "M"), ("000", "k")]
        .into_iter()
        .find_map(|(zeros, prefix)| Some(number.strip_suffix(zeros)?.to_owned() + prefix));
    Some(short.unwrap_or(number))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_comma_outside_of_brackets_and_quotes_makes_a_list() {
        assert_eq!(items("100, 1k,10k"), ["100", "1k", "10k"]);
        assert_eq!(items("\"a,]\",'b,\"'"), ["\"a,]\"", "'b,\"'"]);
        for single in ["[1,2]", "[{at = \"5s\", nodes = [1, 2]}, {}]", "\"a,b\"", "a,b\n1,2"] {
            assert_eq!(items(single), [single]);
        }
    }

    #[test]
    fn a_number_with_a_comma_gets_a_suggestion() {
        for (value, meant) in [
            ("10,000", "10k"),
            ("100,1,000,000", "1M"),
            ("1,024B", "1024B"),
            ("0,05", "0.05"),
            ("0,001", "0.001"),
        ] {
            assert_eq!(suggest_number(&items(value)).as_deref(), Some(meant));
        }
        for list in ["100,200", "1,0", "1,0.5", "0,1%,5%"] {
            assert_eq!(suggest_number(&items(list)), None);
        }
    }
}
