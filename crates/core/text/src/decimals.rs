//! Tells decimal commas from thousands separators.

use std::borrow::Cow;

use rumormill_protocol::Error;

const HINT: &str = "save numbers without thousands separators, and with one decimal mark throughout";

/// What the numbers of a table have shown so far.
pub(crate) struct Decimals {
    /// Spreadsheets separate cells with semicolons where the comma is the decimal mark.
    usual_mark: char,
    mark: Option<char>,
    /// Whether some number has shown that its mark is no thousands separator.
    is_proven: bool,
    /// The first number with a mark.
    example: String,
}

impl Decimals {
    pub(crate) const fn new(separator: u8) -> Self {
        let usual_mark = if separator == b';' { ',' } else { '.' };
        Self { usual_mark, mark: None, is_proven: false, example: String::new() }
    }

    /// See [`Table::with_decimal_point`](crate::Table::with_decimal_point).
    pub(crate) fn with_point<'a>(&mut self, cell: &'a str) -> Result<Cow<'a, str>, Error> {
        let digits = |text: &str| text.bytes().take_while(u8::is_ascii_digit).count();
        let (whole, rest) = cell.split_at(digits(cell));
        let Some(mark @ (',' | '.')) = rest.chars().next() else { return Ok(cell.into()) };

        let may_be_grouped =
            (1..=3).contains(&whole.len()) && !whole.starts_with('0') && digits(&rest[1..]) == 3;
        self.is_proven |= mark == self.usual_mark || !may_be_grouped;
        if self.mark.is_none() && !self.is_proven {
            self.example = format!("{whole}{}", &rest[..4]);
        }
        if *self.mark.get_or_insert(mark) != mark {
            return Err(Error::input("the numbers mix points and commas").hint(HINT));
        }
        Ok(if mark == ',' { cell.replacen(',', ".", 1).into() } else { cell.into() })
    }

    /// Checks that the mark isn't in doubt after the last number.
    pub(crate) fn finish(&self) -> Result<(), Error> {
        if self.mark.is_none() || self.is_proven {
            return Ok(());
        }
        Err(Error::input(format!("numbers such as {} may have a thousands separator", self.example))
            .hint(HINT))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comma_is_decimal_unless_that_is_ambiguous() {
        let last = |separator, cells: &str| {
            let mut decimals = Decimals::new(separator);
            let all: Result<Vec<_>, _> = cells.split(' ').map(|cell| decimals.with_point(cell)).collect();
            decimals.finish().and(all).ok()?.pop().map(Cow::into_owned)
        };

        for (separator, cells, expected) in [
            (b';', "1,250", Some("1.250")),
            (b';', "1.250 0.500", Some("0.500")),
            (b';', "800 1.250", None),
            (b';', "12:00:00,250", Some("12:00:00,250")),
            (b';', "999,5 1.250", None),
            (b'\t', "12,5ms", Some("12.5ms")),
            (b'\t', "0,250", Some("0.250")),
            (b'\t', "1,250 2,5", Some("2.5")),
            (b'\t', "1,250", None),
            (b',', "1,250.5", None),
        ] {
            assert_eq!(last(separator, cells).as_deref(), expected, "{cells}");
        }
    }
}
