//! Parses the `time` column, and turns it into offsets.

use std::{borrow::Cow, ops::Range, time::Duration};

use jiff::{civil::Time, fmt::temporal::Pieces, tz::Offset};
use rumormill_protocol::{Error, parse_duration};

use super::invalid;

/// Numbers from here on are Unix timestamps, starting in September 2001.
const MIN_TIMESTAMP: f64 = 1e9;
/// The same moment in milliseconds.
const MIN_MILLISECOND_TIMESTAMP: f64 = 1e12;

/// A timestamp with an exponent and so few digits is only exact to 100 s.
const MAX_ROUNDED_DIGITS: usize = 8;
/// Spreadsheets round a timestamp to this, and may then save it without an exponent.
const ROUNDED_SECONDS: f64 = 10_000.0;

/// The years 2000 to 2060 in a spreadsheet, which counts days since 1900.
const SERIAL_DAYS: Range<u64> = 36_526..58_441;
/// A trace of more days than this would last long enough as seconds to be plausible.
const MAX_SERIAL_SPAN: Duration = Duration::from_secs(60);

const HOUR: Duration = Duration::from_secs(3_600);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Offset,
    /// Since the Unix epoch.
    Timestamp,
    /// Since midnight.
    TimeOfDay,
}

/// Follows the times of a file.
#[derive(Default)]
pub(super) struct Clock {
    /// The kind of the first time, and the value from which offsets count.
    origin: Option<(Kind, Duration)>,
    first_offset: Duration,
    latest: Duration,
    rows: u64,
    /// The rows whose time is a plain number.
    numbers: u64,
    rounded_timestamps: u64,
    has_submilliseconds: bool,
}

impl Clock {
    /// Returns the offset of the next time. Timestamps count from the first one.
    pub(super) fn advance(&mut self, text: &str) -> Result<Duration, Error> {
        let (kind, time) = self.parse(text)?;
        // A stopwatch starts at 0:00:00.
        let is_offset = kind == Kind::Offset || kind == Kind::TimeOfDay && time < HOUR;
        let (first_kind, origin) =
            *self.origin.get_or_insert((kind, if is_offset { Duration::ZERO } else { time }));
        if kind != first_kind {
            return Err(Error::input("offsets and timestamps are mixed").hint("use one of them throughout"));
        }

        let Some(offset) = time.checked_sub(origin).filter(|offset| *offset >= self.latest) else {
            let past_midnight =
                (kind == Kind::TimeOfDay).then_some("if the trace passes midnight, add the dates");
            return Err(Error::input("time runs backwards")
                .hint("sort the rows by time")
                .with_hints(past_midnight));
        };
        if offset.as_secs() > u32::MAX.into() {
            return Err(Error::input("the trace lasts more than a century").hint("check the unit of `time`"));
        }

        if self.rows == 0 {
            self.first_offset = offset;
        }
        self.rows += 1;
        self.has_submilliseconds |= !offset.subsec_nanos().is_multiple_of(1_000_000);
        self.latest = offset;
        Ok(offset)
    }

    pub(super) const fn has_started(&self) -> bool {
        self.origin.is_some()
    }

    pub(super) const fn first_offset(&self) -> Duration {
        self.first_offset
    }

    /// Rejects times that a spreadsheet has probably rounded, or converted to days.
    pub(super) fn check_plausible(&self) -> Result<(), Error> {
        if self.rows < 2 {
            return Ok(());
        }
        if self.rounded_timestamps == self.rows {
            return Err(Error::input(
                "`time` seems to have lost its precision: every timestamp is rounded to 100 s or more",
            )
            .hint("export it again with all digits, or use offsets in seconds"));
        }

        let span = self.latest - self.first_offset;
        let is_brief = span.as_secs() == 0 || span < MAX_SERIAL_SPAN && self.has_submilliseconds;
        let are_dates = SERIAL_DAYS.contains(&self.first_offset.as_secs()) && is_brief;
        let are_times_of_day =
            self.latest.as_secs() == 0 && self.first_offset > span && self.has_submilliseconds;
        if self.numbers == self.rows && (are_dates || are_times_of_day) {
            return Err(Error::input(
                "the unit of `time` is unclear: it looks like a spreadsheet's dates, which count days",
            )
            .hint("format the column as yyyy-mm-dd hh:mm:ss.000, or if it has seconds, append `s` to them"));
        }
        Ok(())
    }

    fn parse(&mut self, text: &str) -> Result<(Kind, Duration), Error> {
        let number = text.parse::<f64>();
        self.numbers += u64::from(number.is_ok());

        let refuse = |hint| Err(invalid("time", text, hint));
        let time = match number {
            Ok(MIN_MILLISECOND_TIMESTAMP..) => return refuse("convert Unix timestamps to seconds"),
            Ok(number @ MIN_TIMESTAMP..) => {
                self.rounded_timestamps += u64::from(is_rounded(text, number));
                exact_seconds(text).map(|time| (Kind::Timestamp, time))
            }
            Ok(number) => Duration::try_from_secs_f64(number).ok().map(|time| (Kind::Offset, time)),
            Err(_) if text.contains(':') && !has_seconds(text) => {
                return refuse("expected hours, minutes and seconds; spreadsheets omit some by default");
            }
            Err(_) if text.contains('[') && timestamp(text).is_none() => {
                return refuse("a zone's name needs its offset, as in 12:00:00+01:00[Europe/Berlin]");
            }
            Err(_) if text.contains(':') => timestamp(text)
                .map(|time| (Kind::Timestamp, time))
                .or_else(|| Some((Kind::TimeOfDay, time_of_day(text)?))),
            Err(_) => parse_duration(text).ok().map(|time| (Kind::Offset, time)),
        };
        let hint = "expected seconds, a duration such as 90s, or a timestamp such as 2026-01-31T12:00:00Z";
        time.ok_or_else(|| invalid("time", text, hint))
    }
}

fn is_rounded(text: &str, timestamp: f64) -> bool {
    let digits =
        text.split_once(['e', 'E']).map(|(mantissa, _)| mantissa.bytes().filter(u8::is_ascii_digit).count());
    digits.is_some_and(|digits| digits <= MAX_ROUNDED_DIGITS) || timestamp % ROUNDED_SECONDS == 0.0
}

fn has_seconds(text: &str) -> bool {
    text.split_once(':').is_some_and(|(_, minutes)| minutes.as_bytes().get(2) == Some(&b':'))
}

/// Parses RFC 3339, and the forms that logs, pandas and SQL databases write. Without a zone, the time is in UTC.
fn timestamp(text: &str) -> Option<Duration> {
    let without_zone = ["UTC", "GMT", "[UTC]"].iter().find_map(|zone| text.strip_suffix(zone));
    let mut text = Cow::from(without_zone.unwrap_or(text).trim_end());
    if text.get(4..5) == Some("/") {
        text = text.replacen('/', "-", 2).into();
    }
    if let Some((time, offset)) =
        text.rsplit_once(' ').filter(|(_, offset)| offset.starts_with(['+', '-', 'Z']))
    {
        text = format!("{time}{offset}").into();
    }

    let parse = |text: &str| Pieces::parse(text).ok().map(Pieces::into_owned);
    let pieces = parse(&text).or_else(|| parse(&padded(&text)))?;
    let offset =
        pieces.to_numeric_offset().or(pieces.time_zone_annotation().is_none().then_some(Offset::UTC))?;
    offset.to_timestamp(pieces.date().to_datetime(pieces.time()?)).ok()?.as_duration().try_into().ok()
}

/// Adds the zeros that spreadsheets omit from the month, the day and the hour.
fn padded(text: &str) -> String {
    let (start, rest) = text.split_at(text.find(':').map_or(0, |colon| colon + 1));
    let numbers = start.split_inclusive(|letter: char| !letter.is_ascii_digit());
    numbers.map(|number| format!("{number:0>3}")).chain([rest.to_owned()]).collect()
}

fn time_of_day(text: &str) -> Option<Duration> {
    // The parser would ignore a date or an offset.
    let time: Time = padded(text).parse().ok().filter(|_| !text.contains(['-', '+', ' ']))?;
    time.duration_since(Time::midnight()).try_into().ok()
}

/// Parses the fraction separately, because an `f64` rounds a Unix timestamp to about 200 ns.
fn exact_seconds(text: &str) -> Option<Duration> {
    let seconds = |text: &str| Duration::try_from_secs_f64(text.parse().ok()?).ok();
    match text.split_once('.').filter(|_| !text.contains(['e', 'E'])) {
        Some((whole, fraction)) => Some(seconds(whole)? + seconds(&format!("0.{fraction}"))?),
        None => seconds(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The offset of the last time in ms.
    fn last_ms(times: &[&str]) -> Result<u128, Error> {
        let mut clock = Clock::default();
        let offsets = times.iter().map(|time| clock.advance(time)).collect::<Result<Vec<_>, _>>()?;
        clock.check_plausible()?;
        Ok(offsets[times.len() - 1].as_millis())
    }

    #[test]
    fn timestamps_agree_with_unix_time() {
        // `date -ud @1772625600` prints noon on March 4, 2026.
        for time in [
            "2026-03-04T12:00:01.250Z",
            "2026-03-04t12:00:01.25z",
            "2026-03-04 12:00:01,250",
            "2026-03-04 12:00:01.250 UTC",
            "2026-03-04 13:00:01.250+0100",
            "2026-03-04 13:00:01.250+01",
            "2026-03-04 06:30:01.250 -05:30",
            "2026-03-04 12:00:01.25 +0000 UTC",
            "2026/03/04 12:00:01.250",
            "2026/3/4 9:00:01.250-03:00",
            "1.77262560125e+09",
            "2026-03-04T12:00:01.250[UTC]",
            "2026-03-04T13:00:01.250+01:00[Europe/Berlin]",
        ] {
            assert_eq!(last_ms(&["1772625600", time]), Ok(1_250), "{time}");
        }
    }

    #[test]
    fn a_time_of_day_counts_from_the_first_and_a_stopwatch_from_zero() {
        assert_eq!(last_ms(&["9:59:59", "10:00:00,250"]), Ok(1_250));
        assert_eq!(last_ms(&["0:00:05", "1:00:00"]), Ok(3_600_000));
    }

    #[test]
    fn what_a_spreadsheet_has_mangled_is_refused() {
        for (times, cause) in [
            (["46085.5", "46085.50023"], "unit of `time`"),
            (["46085.5", "46099.04167"], "unit of `time`"),
            (["0.5", "0.500231481"], "unit of `time`"),
            (["1.77263E+09", "1.77264E+09"], "precision"),
            (["1772630000", "1772630000"], "precision"),
            (["2026-03-04 12:00", "2026-03-04 12:01"], "seconds"),
            (["00:01.5", "00:02.0"], "seconds"),
            (["03/04/2026 12:00:00", "03/04/2026 12:00:01"], "2026-01-31"),
            (["2026-03-04 12:00:00 CET", "2026-03-04 12:00:01 CET"], "2026-01-31"),
            (
                ["2026-03-29T01:59:58[Europe/Berlin]", "2026-03-29T03:00:01[Europe/Berlin]"],
                "needs its offset",
            ),
            (["01:59:58[CET]", "03:00:01[CET]"], "needs its offset"),
            (["23:59:59", "00:00:01"], "midnight"),
        ] {
            assert!(last_ms(&times).is_err_and(|error| error.to_string().contains(cause)), "{times:?}");
        }
        for times in [["43200", "43221.5"], ["46085.5s", "46085.6s"], ["1772630000", "1772630001"]] {
            assert!(last_ms(&times).is_ok(), "{times:?}");
        }
    }
}
