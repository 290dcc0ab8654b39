//! Tells decimal commas from thousands separators.

use std::borrow::Cow;

use rumormill_protocol::Error;

/// What the numbers of a table have shown so far.
pub(crate) struct Decimals {
    /// Spreadsheets separate cells with semicolons where the comma is the decimal mark.
    expects_comma: bool,
    mark: Option<char>,
}

impl Decimals {
    pub(crate) const fn new(separator: u8) -> Self {
        Self { expects_comma: separator == b';', mark: None }
    }

    /// See [`Table::with_decimal_point`](crate::Table::with_decimal_point).
    pub(crate) fn with_point<'a>(&mut self, cell: &'a str) -> Result<Cow<'a, str>, Error> {
        let digits = |text: &str| text.bytes().take_while(u8::is_ascii_digit).count();
        let (whole, rest) = cell.split_at(digits(cell));
        let Some(mark @ (',' | '.')) = rest.chars().next() else { return Ok(cell.into()) };

        let may_be_grouped =
            (1..=3).contains(&whole.len()) && !whole.starts_with('0') && digits(&rest[1..]) == 3;
        if mark == ',' && may_be_grouped && !self.expects_comma && self.mark != Some(',') {
            return Err(Error::input(format!(
                "the comma in {whole}{} may be a thousands separator",
                &rest[..4]
            ))
            .hint("save numbers without thousands separators, and with a decimal point"));
        }
        if *self.mark.get_or_insert(mark) != mark {
            return Err(Error::input("the numbers mix points and commas")
                .hint("use one decimal mark throughout, and no thousands separators"));
        }
        Ok(if mark == ',' { cell.replacen(',', ".", 1).into() } else { cell.into() })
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
            Some(all.ok()?.pop()?.into_owned())
        };

        for (separator, cells, expected) in [
            (b';', "1,250", Some("1.250")),
            (b';', "1.250", Some("1.250")),
            (b';', "12:00:00,250", Some("12:00:00,250")),
            (b';', "999,5 1.250", None),
            (b'\t', "12,5ms", Some("12.5ms")),
            (b'\t', "0,250", Some("0.250")),
            (b'\t', "0,5 1,250", Some("1.250")),
            (b'\t', "1,250", None),
            (b',', "1,250.5", None),
        ] {
            assert_eq!(last(separator, cells).as_deref(), expected, "{cells}");
        }
    }
}
