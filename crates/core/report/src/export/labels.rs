//! The first columns of a CSV file, which say what row or run a line belongs to.

use std::collections::BTreeMap;

use ::csv::{ByteRecord, ReaderBuilder, Writer};
use rumormill_results::{Point, Quantity, Run, Summary};

use super::{
    FileProblem,
    csv::{Line, field},
};

const VARIANT: &str = "variant";
const SEED: &str = "seed";

/// The swept keys of a whole result. Every file has all of them, although a row lacks those that don't apply to it.
#[derive(Clone, Debug, Default)]
pub struct KeyColumns {
    /// Whether each key can have fractions.
    keys: BTreeMap<String, bool>,
}

impl KeyColumns {
    /// The keys of these points.
    pub fn new<'a>(points: impl IntoIterator<Item = &'a Point>) -> Self {
        let mut columns = Self::default();
        for (key, value) in points.into_iter().flat_map(Point::pairs) {
            columns.add(key, number(&value).is_some_and(|number| number.fract() != 0.0));
        }
        columns
    }

    pub(crate) fn of_rows(summary: &Summary) -> Self {
        Self::new(summary.rows.iter().map(|row| &row.point))
    }

    /// Adds a key whose values aren't known yet.
    pub fn add(&mut self, key: &str, has_fractions: bool) {
        *self.keys.entry(key.to_owned()).or_default() |= has_fractions;
    }

    /// The headings of the keys and the variant.
    pub(crate) fn headings(&self) -> impl Iterator<Item = &str> {
        self.keys.keys().map(String::as_str).chain([VARIANT])
    }

    /// The fields below those [`headings`](Self::headings). Numbers are in base units.
    pub(crate) fn fields(&self, point: &Point, variant: &str) -> Vec<String> {
        let values = self.keys.keys().map(|key| {
            let value = point.value(key);
            number(&value).map_or(value, |number| number.to_string())
        });
        values.chain([variant.to_owned()]).collect()
    }

    /// Starts the line of a row.
    pub(crate) fn line(&self, point: &Point, variant: &str) -> Line {
        let mut line = Line::default();
        for (heading, field) in self.headings().zip(self.fields(point, variant)) {
            line.text(heading, field);
        }
        line
    }

    /// Puts the keys, the variant and the seed of a run before each line of one of its tables. They replace any
    /// that it has.
    pub(crate) fn label(&self, run: &Run, table: &[u8]) -> Result<Vec<u8>, FileProblem> {
        let mut fields = self.fields(&run.labels.point, &run.labels.variant);
        for (field, &has_fractions) in fields.iter_mut().zip(self.keys.values()) {
            // See `format_number`.
            if has_fractions && field.parse::<i64>().is_ok() {
                *field += ".0";
            }
        }
        fields.push(run.seed.to_string());

        let mut reader = ReaderBuilder::new().from_reader(table);
        let head = reader.byte_headers().map_err(FileProblem::InvalidCsv)?.clone();
        let old_labels = head.iter().position(|column| column == SEED.as_bytes()).map_or(0, |last| last + 1);

        let mut writer = Writer::from_writer(Vec::new());
        let mut write = |labels: &ByteRecord, record: &ByteRecord| {
            writer
                .write_record(labels.iter().chain(record.iter().skip(old_labels)))
                .map_err(FileProblem::InvalidCsv)
        };
        write(&escaped(self.headings().chain([SEED])), &head)?;
        let labels = escaped(fields.iter().map(String::as_str));
        let mut record = ByteRecord::new();
        while reader.read_byte_record(&mut record).map_err(FileProblem::InvalidCsv)? {
            write(&labels, &record)?;
        }
        Ok(writer.into_inner().expect("writing to memory can't fail"))
    }
}

fn escaped<'a>(texts: impl Iterator<Item = &'a str>) -> ByteRecord {
    texts.map(field).collect()
}

/// A value in its base unit. Names and relative values such as `10%` remain text.
fn number(value: &str) -> Option<f64> {
    Quantity::read(value).filter(|quantity| quantity.suffix.is_empty()).map(|quantity| quantity.number)
}
