//! Parses `network.matrix`, a file of region-by-region tables for latency, jitter, loss and bandwidth.

mod quantity;

use std::collections::BTreeMap;

use deunicode::deunicode;
use itertools::Itertools;
use rumormill_protocol::{Error, MAX_ZONES};
use rumormill_text::Row;
use toml::{Table, Value};

use self::quantity::Quantity;
use crate::{settings::syntax::name::is_name, shortened};

pub(crate) const KEY: &str = "network.matrix";

/// Header words that mark a row or column as holding region sizes, and those that may accompany them.
const SIZES: [&str; 8] = ["count", "nodes", "servers", "size", "share", "shares", "weight", "weights"];
const SIZE_FILLERS: [&str; 10] =
    ["approx", "in", "no", "node", "number", "of", "per", "percent", "relative", "total"];

/// Words of the rows and columns that people add to a spreadsheet.
const STATISTICS: [&str; 8] = ["average", "avg", "max", "mean", "median", "min", "sum", "total"];

/// The role of a row or column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Line {
    Region(usize),
    Sizes,
    /// An unnamed row or column, which must be empty.
    Nothing,
}

/// The line and the column of a cell, counted from 1.
type Position = (u64, usize);

fn at((line, column): Position) -> impl Fn(Error) -> Error {
    move |error| error.context(format!("line {line}, column {column}"))
}

/// One of the tables stacked in the file.
struct RegionTable {
    quantity: Quantity,
    corner: Position,
    columns: Vec<Line>,
    /// Each row's role and line number.
    rows: Vec<(Line, u64)>,
    /// The `(from, to)` pairs that have a value.
    pairs: Vec<(usize, usize)>,
    /// Those whose value is zero.
    zeros: Vec<(usize, usize)>,
}

/// The data accumulated from all tables in a file.
#[derive(Default)]
struct Regions {
    names: Vec<String>,
    /// The index of each name, in lower case.
    indexes: BTreeMap<String, usize>,
    /// The relative size of each region. Empty if the file has no sizes.
    sizes: BTreeMap<usize, f64>,
    /// The link settings for each `(from, to)` pair.
    paths: BTreeMap<(usize, usize), Table>,
}

/// Converts a matrix file into the equivalent `zones` and `network.between` keys.
pub(crate) fn read(text: &str) -> Result<Table, Error> {
    let opened = rumormill_text::Table::open(text.as_bytes(), |row| quantity(row).map(|_| row.clone()))?;
    let (header, mut file) = opened.ok_or_else(|| Error::input("the file has no table"))?;
    file.has_comments = true;

    let mut regions = Regions::default();
    let mut parts = vec![regions.begin_table(&header)?];
    while let Some(row) = file.read()? {
        let (first, rest) = row.cells.split_first().expect("a row has a cell");
        let is_region = regions.find(&to_zone_name(first)).is_some();
        if !is_region {
            let starts_with_digit = |cell: &String| cell.starts_with(|letter: char| letter.is_ascii_digit());
            // A row that repeats the region names is the header of a new table.
            if rest.iter().any(|cell| regions.find(&to_zone_name(cell)).is_some()) {
                parts.push(regions.begin_table(&row)?);
                continue;
            } else if parts[0].rows.is_empty()
                && quantity(&row).is_ok()
                && !rest.iter().any(starts_with_digit)
            {
                // What looked like the header was a title such as `Latency (ms), March`.
                regions = Regions::default();
                parts = vec![regions.begin_table(&row)?];
                continue;
            } else if rest.is_empty() {
                check_title(&row, &header)?;
                continue;
            }
        }

        let part = parts.last_mut().expect("there is a header");
        let line = regions.register_line(first).map_err(at((row.line, row.first_column)))?;
        part.rows.push((line, row.line));
        for (index, cell) in rest.iter().enumerate().filter(|(_, cell)| has_value(cell)) {
            let column = part.columns.get(index).copied().unwrap_or(Line::Nothing);
            let added =
                file.with_decimal_point(cell).and_then(|cell| regions.add(part, [line, column], &cell));
            added.map_err(at((row.line, row.first_column + 1 + index)))?;
        }
    }

    for part in &parts {
        part.check_symmetry(&regions.names)?;
        part.check_zeros(&regions.names)?;
        part.check_direction(text)?;
    }
    regions.prune_and_check(&parts)?;
    Ok(regions.into_keys())
}

/// Checks that a row with a single cell is a title or a footnote, rather than values with another separator.
fn check_title(row: &Row, header: &Row) -> Result<(), Error> {
    let mut cells = row.cells[0].split([',', ';', '\t', '|']).skip(1);
    if cells.any(|cell| cell.trim().parse::<f64>().is_ok()) {
        let error =
            Error::input(format!("the row has another separator than the header on line {}", header.line))
                .hint("use one separator throughout, and start titles with `#`");
        return Err(at((row.line, 1))(error));
    }
    Ok(())
}

/// Parses the top-left cell of a header.
fn quantity(header: &Row) -> Result<Quantity, Error> {
    let Row { line, first_column, ref cells } = *header;
    let quantity = match Quantity::parse(&cells[0]) {
        _ if cells.len() == 1 => Err(Error::input("the header has only one column")
            .hint("separate columns with commas, semicolons or tabs")),
        // The corner is empty, rather than above an index.
        Err(_) if first_column > 1 => Quantity::parse(""),
        quantity => quantity,
    };
    quantity.map_err(at((line, 1)))
}

/// Whether a cell has more than a placeholder such as `-` or `n/a`.
fn has_value(cell: &str) -> bool {
    cell.contains(char::is_alphanumeric)
        && !["n/a", "na", "nan"].iter().any(|word| word.eq_ignore_ascii_case(cell))
}

impl RegionTable {
    fn row_of(&self, line: Line) -> Option<u64> {
        self.rows.iter().find(|(row, _)| *row == line).map(|(_, number)| *number)
    }

    fn column_of(&self, line: Line) -> Option<usize> {
        Some(self.corner.1 + 1 + self.columns.iter().position(|column| *column == line)?)
    }

    /// Locates the cell where two lines cross, in either order.
    fn locate(&self, line: Line, other: Line) -> Option<Position> {
        let cell = |row, column| self.row_of(row).zip(self.column_of(column));
        cell(line, other).or_else(|| cell(other, line))
    }

    /// Rejects the zeros that fill the unused half of a triangle. Only loss and jitter can really be one-sided.
    fn check_zeros(&self, names: &[String]) -> Result<(), Error> {
        let is_one_sided = |&&(from, to): &&(usize, usize)| {
            self.pairs.contains(&(to, from)) && !self.zeros.contains(&(to, from))
        };
        let one_sided = self.zeros.iter().filter(is_one_sided).collect_vec();
        let links = self.pairs.iter().filter(|(from, to)| from < to).count();
        let is_triangle =
            links > 1 && one_sided.len() == links && one_sided.iter().map(|(from, to)| from < to).all_equal();
        let Some(&&(from, to)) = one_sided.first().filter(|_| self.quantity.key == "latency" || is_triangle)
        else {
            return Ok(());
        };

        let problem = format!(
            "the {} from `{}` to `{}` is 0, but not the other way",
            self.quantity.key, names[from], names[to]
        );
        let error = Error::input(problem)
            .hint("empty the cells that are 0, so that both directions get the same value");
        Err(at(self.locate(Line::Region(from), Line::Region(to)).unwrap_or(self.corner))(error))
    }

    /// Rejects latencies that are one-way only by default, while a title or a note speaks of round trips.
    fn check_direction(&self, text: &str) -> Result<(), Error> {
        if self.quantity.key != "latency" || self.quantity.names_direction {
            return Ok(());
        }
        for (line, content) in (1..).zip(text.replace("\r\n", "\n").split(['\n', '\r'])) {
            let words = content.split(|letter: char| !letter.is_alphabetic()).filter(|word| !word.is_empty());
            let words = format!(" {} ", words.format(" ")).to_lowercase();
            let has_any = |terms: &[&str]| terms.iter().any(|term| words.contains(term));
            let is_ping = line < self.corner.0 && has_any(&[" ping ", " pings ", "cloudping"]);
            if (is_ping || has_any(&["rtt", " round trip", " roundtrip", " two way "]))
                && !has_any(&[" one way "])
            {
                let error =
                    Error::input(format!("line {line} speaks of round trips, but this unit is one-way"))
                        .hint("add `round trip` or `one-way` to the unit, as in `ms round trip`");
                return Err(at(self.corner)(error));
            }
        }
        Ok(())
    }

    /// Rejects an empty table, and a row without a column or vice versa, which would become another region. A triangle may omit those
    /// that would be empty.
    fn check_symmetry(&self, names: &[String]) -> Result<(), Error> {
        let [rows, columns] = [
            self.pairs.iter().map(|pair| pair.0).collect_vec(),
            self.pairs.iter().map(|pair| pair.1).collect(),
        ];
        let lone_row = rows.into_iter().unique().find(|row| self.column_of(Line::Region(*row)).is_none());
        let lone_column =
            columns.into_iter().unique().find(|column| self.row_of(Line::Region(*column)).is_none());
        if self.rows.is_empty() {
            let error = Error::input("the table has no rows").hint("if this is a title, start it with `#`");
            return Err(at(self.corner)(error));
        }
        let is_triangle = self.pairs.iter().map(|&(from, to)| (from.min(to), from.max(to))).all_unique();
        let has_diagonal = self.pairs.iter().any(|(from, to)| from == to);

        let (region, position, problem) = match (lone_row, lone_column) {
            (Some(row), _) if lone_column.is_none() || !is_triangle || has_diagonal => (
                row,
                self.row_of(Line::Region(row)).map(|line| (line, self.corner.1)),
                "has a row, but no column",
            ),
            (_, Some(column)) if !is_triangle || has_diagonal => {
                let position = self.column_of(Line::Region(column)).map(|column| (self.corner.0, column));
                (column, position, "has a column, but no row")
            }
            _ => return Ok(()),
        };
        let error = Error::input(format!("`{}` {problem}", names[region]))
            .hint("spell each region alike in both places, and remove anything else, except for sizes named `nodes`");
        Err(at(position.unwrap_or(self.corner))(error))
    }
}

impl Regions {
    fn find(&self, name: &str) -> Option<usize> {
        self.indexes.get(&name.to_ascii_lowercase()).copied()
    }

    fn begin_table(&mut self, header: &Row) -> Result<RegionTable, Error> {
        let quantity = quantity(header)?;
        let names = (header.first_column..).zip(&header.cells).skip(1);
        let columns = names.map(|(column, name)| self.register_line(name).map_err(at((header.line, column))));
        let columns = columns.collect::<Result<_, _>>()?;
        Ok(RegionTable {
            quantity,
            corner: (header.line, header.first_column),
            columns,
            rows: Vec::new(),
            pairs: Vec::new(),
            zeros: Vec::new(),
        })
    }

    /// Classifies a row or column by its header cell, registering its region if it is new.
    fn register_line(&mut self, cell: &str) -> Result<Line, Error> {
        if cell.is_empty() {
            return Ok(Line::Nothing);
        }
        let name = to_zone_name(cell);
        if let Some(region) = self.find(&name) {
            return Ok(Line::Region(region));
        }

        let lowercase = name.to_ascii_lowercase();
        let all_words = lowercase.split(['-', '_', '.']).filter(|word| !word.is_empty());
        let mut words = all_words.clone().filter(|word| !SIZE_FILLERS.contains(word)).peekable();
        if words.peek().is_some() && words.all(|word| SIZES.contains(&word)) {
            return Ok(Line::Sizes);
        }

        // pandas calls its totals `All`.
        if lowercase == "all" || all_words.clone().any(|word| STATISTICS.contains(&word)) {
            return Err(Error::input(format!("`{name}` is a statistic, not a region"))
                .hint("remove its row and column, or rename the region"));
        }
        if !is_name(&name) {
            return Err(Error::input(format!("invalid region name {:?}", shortened(cell)))
                .hint("use a short name with letters or digits"));
        }
        if self.names.len() == MAX_ZONES {
            return Err(Error::input(format!("more than {MAX_ZONES} regions")).hint("merge or remove some"));
        }
        self.indexes.insert(lowercase, self.names.len());
        self.names.push(name);
        Ok(Line::Region(self.names.len() - 1))
    }

    /// Adds the value of a cell. `lines` are its row and its column.
    fn add(&mut self, part: &mut RegionTable, lines: [Line; 2], cell: &str) -> Result<(), Error> {
        let is_new = match lines {
            [Line::Region(from), Line::Region(to)] => {
                let value = part.quantity.value(cell)?;
                part.pairs.push((from, to));
                part.zeros
                    .extend((!cell.contains(|letter| matches!(letter, '1'..='9'))).then_some((from, to)));
                self.paths
                    .entry((from, to))
                    .or_default()
                    .insert(part.quantity.key.to_owned(), value)
                    .is_none()
            }
            [Line::Region(region), Line::Sizes] | [Line::Sizes, Line::Region(region)] => {
                let size = quantity::number(cell, "%").ok_or_else(|| {
                    Error::input(format!("invalid region size {:?}", shortened(cell)))
                        .hint("expected a number")
                })?;
                self.sizes.insert(region, size).is_none()
            }
            _ => return Err(Error::input("value in an unnamed row or column").hint("add a region name")),
        };

        if is_new {
            Ok(())
        } else {
            Err(Error::input("duplicate value").hint("remove the repeated row or column"))
        }
    }

    /// Drops the regions of size zero, and checks that every table covers all remaining pairs.
    fn prune_and_check(&mut self, parts: &[RegionTable]) -> Result<(), Error> {
        if self.sizes.is_empty() {
            self.sizes = (0..self.names.len()).map(|region| (region, 1.0)).collect();
        }
        if let Some(region) = (0..self.names.len()).find(|region| !self.sizes.contains_key(region)) {
            let position = parts.iter().find_map(|part| part.locate(Line::Region(region), Line::Sizes));
            let error = Error::input(format!("missing size of `{}`", self.names[region]))
                .hint("add its number of nodes, or 0 to leave it out");
            return Err(at(position.unwrap_or(parts[0].corner))(error));
        }

        self.sizes.retain(|_, size| *size > 0.0);
        if self.sizes.is_empty() {
            return Err(Error::input("no region has any nodes").hint("add a region with a nonzero size"));
        }

        for part in parts.iter().unique_by(|part| part.quantity.key) {
            let key = part.quantity.key;
            let has = |from, to| self.paths.get(&(from, to)).is_some_and(|path| path.contains_key(key));
            let mut pairs = self.sizes.keys().copied().array_combinations();
            if let Some([first, second]) =
                pairs.find(|&[first, second]| !has(first, second) && !has(second, first))
            {
                let position = part.locate(Line::Region(first), Line::Region(second)).unwrap_or(part.corner);
                let problem =
                    format!("missing {key} between `{}` and `{}`", self.names[first], self.names[second]);
                return Err(at(position)(
                    Error::input(problem).hint("add a value for at least one direction"),
                ));
            }
        }
        Ok(())
    }

    /// Converts to scenario keys. Links are symmetric unless both directions are given.
    fn into_keys(self) -> Table {
        let path = |from, to| {
            let forward = self.paths.get(&(from, to)).into_iter().flatten();
            let reverse = self.paths.get(&(to, from)).into_iter().flatten();
            reverse.chain(forward).map(|(key, value)| (key.clone(), value.clone())).collect::<Table>()
        };

        let mut zones = Vec::new();
        let mut between = Vec::new();
        let all: f64 = self.sizes.values().sum();
        for (&region, size) in &self.sizes {
            let percent = (1e6 * size / all).round() / 1e4;
            zones.push(table([
                ("name", self.names[region].as_str().into()),
                ("nodes", format!("{percent}%").into()),
            ]));

            for &other in self.sizes.keys().filter(|other| **other >= region) {
                let forward = path(region, other);
                let reverse = path(other, region);
                let differs = forward != reverse;
                let reverse = differs.then_some(([other, region], reverse));
                for (ends, path) in [([region, other], forward)]
                    .into_iter()
                    .chain(reverse)
                    .filter(|(_, path)| !path.is_empty())
                {
                    let names = ends.map(|region| self.names[region].clone()).to_vec();
                    between.push(Value::Table(
                        table([("zones", names.into())]).into_iter().chain(path).collect(),
                    ));
                }
            }
        }

        let zones = zones.into_iter().map(Value::Table).collect::<Vec<_>>();
        table([("zones", zones.into()), ("network", table([("between", between.into())]).into())])
    }
}

fn table<const N: usize>(pairs: [(&str, Value); N]) -> Table {
    pairs.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
}

/// Sanitizes a region name, so `US East (Ohio)` becomes `US-East-Ohio`, and `São Paulo` becomes `Sao-Paulo`.
fn to_zone_name(name: &str) -> String {
    let ascii = deunicode(name);
    let words = ascii.split(|letter: char| !letter.is_ascii_alphanumeric() && !"._-".contains(letter));
    words.filter(|word| !word.is_empty()).join("-")
}

#[cfg(test)]
mod tests;
