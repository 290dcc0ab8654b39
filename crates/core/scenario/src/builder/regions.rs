//! Parses `network.matrix`, a file of region-by-region tables for latency, jitter, loss and bandwidth.

use std::collections::BTreeMap;

use itertools::Itertools;
use rumormill_protocol::{Error, MAX_ZONES};
use toml::{Table, Value};

use crate::{
    builder::table::{CsvCell, TextFile},
    catalog,
    settings::syntax::name::is_name,
};

pub(crate) const KEY: &str = "network.matrix";

/// The valid units for a table's top-left cell.
const QUANTITIES: &str = "\"ms\" (one-way), \"ms round trip\", \"ms jitter\", \"% loss\" or \"mbit/s\"";

/// Header words that mark a row or column as holding region sizes.
const SIZES: [&str; 5] = ["nodes", "share", "shares", "weight", "weights"];

/// What a table measures, and in which unit.
#[derive(Debug)]
struct Quantity {
    /// The key of `[[network.between]]` that the table sets.
    key: &'static str,
    /// The unit as written in the top-left cell.
    unit: String,
    /// Converts the unit to seconds, a fraction or bits per second.
    factor: f64,
}

/// The role of a row or column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Line {
    Region(usize),
    Sizes,
    /// An unnamed row or column, which must be empty.
    Nothing,
}

/// One of the tables stacked in the file.
struct RegionTable {
    quantity: Quantity,
    columns: Vec<Line>,
    /// Each row's role and line number, starting with the header.
    rows: Vec<(Line, usize)>,
}

/// The data accumulated from all tables in a file.
#[derive(Default)]
struct Regions {
    names: Vec<String>,
    /// The relative size of each region. Empty if the file has no sizes.
    sizes: BTreeMap<usize, f64>,
    /// The link settings for each `(from, to)` pair.
    paths: BTreeMap<(usize, usize), Table>,
}

/// Converts a matrix file into the equivalent `zones` and `network.between` keys.
pub(crate) fn read(file: TextFile<'_>) -> Result<Table, Error> {
    let mut regions = Regions::default();
    let mut parts = Vec::<RegionTable>::new();
    for row in file.rows() {
        let (first, rest) = row.split_first().expect("a row has a cell");

        // A row that repeats the region names is the header of a new table.
        let begins_table =
            !regions.is_known_region(first) && rest.iter().any(|cell| regions.is_known_region(cell));
        let current_part = if begins_table { None } else { parts.last_mut() };
        let Some(part) = current_part else {
            if rest.is_empty() {
                return Err(file
                    .error(first, "the header has only one column")
                    .hint("separate columns with commas, semicolons or tabs"));
            }

            let quantity = Quantity::read(&first.text).ok_or_else(|| {
                file.error(first, format!("invalid unit {:?} in the top-left cell", first.text))
                    .hint(format!("expected {QUANTITIES}"))
            })?;
            let columns =
                rest.iter().map(|cell| regions.register_line(file, cell)).collect::<Result<_, _>>()?;
            parts.push(RegionTable { quantity, columns, rows: vec![(Line::Nothing, first.line)] });
            continue;
        };

        let line = regions.register_line(file, first)?;
        part.rows.push((line, first.line));
        for (index, cell) in rest.iter().enumerate().filter(|(_, cell)| !cell.is_empty()) {
            let column = part.columns.get(index).copied().unwrap_or(Line::Nothing);
            regions.add(file, &part.quantity, [line, column], cell)?;
        }
    }

    regions.prune_and_check(file, &parts)?;
    Ok(regions.into_keys())
}

impl Quantity {
    /// Parses the top-left cell. Returns `None` if it has no unit or contains an unknown word.
    fn read(text: &str) -> Option<Self> {
        let text = text.to_lowercase();
        let words = text.split(|letter: char| !letter.is_alphanumeric() && !"/%".contains(letter));

        let mut found = None;
        let mut is_jitter = false;
        let mut ways = 1.0;
        for word in words.filter(|word| !word.is_empty()) {
            found = Some(match word {
                "s" => ("latency", word, 1.0),
                "ms" => ("latency", word, 1e-3),
                "us" | "µs" | "μs" => ("latency", word, 1e-6),
                "%" => ("loss", word, 0.01),
                "kbit/s" | "kbps" => ("rate", word, 1e3),
                "mbit/s" | "mbps" => ("rate", word, 1e6),
                "gbit/s" | "gbps" => ("rate", word, 1e9),
                "loss" => found.unwrap_or(("loss", "", 1.0)),
                "round" | "trip" | "rtt" => {
                    ways = 2.0;
                    continue;
                }
                "jitter" => {
                    is_jitter = true;
                    continue;
                }
                "one" | "way" | "latency" | "delay" | "rate" | "bandwidth" => continue,
                _ => return None,
            });
        }

        let (key, unit, factor) = found?;
        let key = if is_jitter { "jitter" } else { key };
        Some(Self { key, unit: unit.to_owned(), factor: factor / ways })
    }

    /// Converts a cell to a validated TOML value.
    fn value(&self, file: TextFile<'_>, cell: &CsvCell) -> Result<Value, Error> {
        let path = format!("network.between.{}", self.key);
        let value = cell.number(&self.unit).map(|number| match self.key {
            "loss" => Value::Float((number * self.factor * 1e9).round() / 1e9),
            "rate" => format!("{}kbit", (number * self.factor / 1e3).round()).into(),
            _ => format!("{}us", (number * self.factor * 1e6).round()).into(),
        });

        value.filter(|value| catalog::is_valid(&path, value)).ok_or_else(|| {
            let expected = &catalog::fixed(&path).expect("it is a field of `ZoneLink`").takes;
            let unit = if self.unit.is_empty() { String::new() } else { format!(" in {}", self.unit) };
            file.error(cell, format!("invalid {}{unit}: {:?}", self.key, cell.text))
                .hint(format!("expected {expected}"))
        })
    }
}

impl RegionTable {
    /// Locates the cell for a pair of regions, falling back to the top-left one.
    fn locate(&self, region: usize, other: usize) -> CsvCell {
        let cell = |from, to| {
            let (_, line) = self.rows.iter().find(|(row, _)| *row == Line::Region(from))?;
            let column = self.columns.iter().position(|column| *column == Line::Region(to))?;
            Some((*line, column + 2))
        };
        let (line, column) =
            cell(region, other).or_else(|| cell(other, region)).unwrap_or((self.rows[0].1, 1));
        CsvCell { text: String::new(), line, column }
    }
}

impl Regions {
    fn is_known_region(&self, cell: &CsvCell) -> bool {
        self.names.contains(&to_zone_name(&cell.text))
    }

    /// Classifies a row or column by its header cell, registering its region if it is new.
    fn register_line(&mut self, file: TextFile<'_>, cell: &CsvCell) -> Result<Line, Error> {
        let name = to_zone_name(&cell.text);
        if cell.text.is_empty() {
            return Ok(Line::Nothing);
        }
        if name.to_lowercase().split('-').any(|word| SIZES.contains(&word)) {
            return Ok(Line::Sizes);
        }
        if !is_name(&name) {
            return Err(file
                .error(cell, format!("invalid region name {:?}", cell.text))
                .hint("use ASCII letters or digits"));
        }

        let known = self.names.iter().position(|known| *known == name);
        if known.is_none() {
            if self.names.len() == MAX_ZONES {
                return Err(file.error(cell, "too many regions").hint(format!("use at most {MAX_ZONES}")));
            }
            self.names.push(name);
        }
        Ok(Line::Region(known.unwrap_or(self.names.len() - 1)))
    }

    /// Adds the value of a cell. `lines` are its row and its column.
    fn add(
        &mut self,
        file: TextFile<'_>,
        quantity: &Quantity,
        lines: [Line; 2],
        cell: &CsvCell,
    ) -> Result<(), Error> {
        let is_new = match lines {
            [Line::Region(from), Line::Region(to)] => {
                let value = quantity.value(file, cell)?;
                self.paths.entry((from, to)).or_default().insert(quantity.key.to_owned(), value).is_none()
            }
            [Line::Region(region), Line::Sizes] | [Line::Sizes, Line::Region(region)] => {
                let size = cell.number("%").ok_or_else(|| {
                    file.error(cell, format!("invalid region size {:?}", cell.text)).hint("expected a number")
                })?;
                self.sizes.insert(region, size).is_none()
            }
            _ => return Err(file.error(cell, "value in an unnamed row or column").hint("add a region name")),
        };

        if is_new {
            Ok(())
        } else {
            Err(file.error(cell, "duplicate value").hint("remove the repeated row or column"))
        }
    }

    /// Drops empty regions, and checks that every table covers all remaining pairs.
    fn prune_and_check(&mut self, file: TextFile<'_>, parts: &[RegionTable]) -> Result<(), Error> {
        if self.sizes.is_empty() {
            self.sizes = (0..self.names.len()).map(|region| (region, 1.0)).collect();
        }
        self.sizes.retain(|_, size| *size > 0.0);
        if self.sizes.is_empty() {
            let first = CsvCell { text: String::new(), line: 1, column: 1 };
            return Err(file
                .error(&first, "no region has any nodes")
                .hint("add a region with a nonzero size"));
        }

        let regions: Vec<_> = self.sizes.keys().copied().collect();
        for part in parts {
            let key = part.quantity.key;
            let has = |from, to| self.paths.get(&(from, to)).is_some_and(|path| path.contains_key(key));
            for (index, &region) in regions.iter().enumerate() {
                if let Some(&other) =
                    regions[..index].iter().find(|other| !has(region, **other) && !has(**other, region))
                {
                    let first = &self.names[other];
                    let second = &self.names[region];
                    return Err(file
                        .error(
                            &part.locate(other, region),
                            format!("missing {key} between `{first}` and `{second}`"),
                        )
                        .hint("add a value for at least one direction"));
                }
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

/// Sanitizes a region name, so `US East (Ohio)` becomes `US-East-Ohio`.
fn to_zone_name(name: &str) -> String {
    let words = name.split(|letter: char| !letter.is_ascii_alphanumeric() && !"._-".contains(letter));
    words.filter(|word| !word.is_empty()).join("-")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use expect_test::expect_file;

    use super::*;
    use crate::{Case, testing};

    fn scenario(text: &str) -> Result<Case, Error> {
        let mut builder = testing::builder();
        builder.set_value(KEY, text.into())?;
        builder.finish()
    }

    /// The latency from one region to another in ms.
    fn latency(scenario: &Case, from: &str, to: &str) -> f64 {
        let index = |name| scenario.zones.iter().position(|zone| zone.name == name).expect(name);
        scenario.network_between(index(from), index(to)).latency.as_secs_f64() * 1e3
    }

    /// An excerpt from IBM Cloud's published latencies for August and September 2024.
    #[test]
    fn a_published_table_loads_after_a_change_of_its_first_cell() {
        let published = "
| Average latency (ms) | Dallas | Toronto | Washington DC | Sao Paulo |
| --- | :---: | :---: | :---: | :---: |
| **Dallas** |   | 34 | 31 | 145 |
| **Toronto** |  34 |  | 19 | 130 |
| **Washington DC** |  32 | 20 |  | 118 |
| **Sao Paulo** |  146 | 130 | 119 |  |
";
        let error = scenario(published).expect_err("could be one-way or round-trip");
        assert!(error.message.contains("line 2, column 1:"), "{error}");

        let scenario =
            scenario(&published.replace("Average latency (ms)", "Round trip (ms)")).expect("a valid table");
        assert_eq!(latency(&scenario, "Dallas", "Sao-Paulo"), 72.5);
        assert_eq!(latency(&scenario, "Sao-Paulo", "Dallas"), 73.0, "each direction has its own value");
        assert_eq!(latency(&scenario, "Toronto", "Toronto"), 1.0, "as without the table");
    }

    #[test]
    fn table_formats_are_equivalent() {
        let expected = scenario("ms,a,b,c\na,,20,30\nb,20,,40.5\nc,30,40.5,\n").expect("a full table");
        assert_eq!(latency(&expected, "b", "c"), 40.5);

        for text in [
            "ms,a,b,c\na,,20,30\nb,,,40.5\nc,,,\n",
            "ms,a,b,c\na\nb,20\nc,30,40.5\n",
            "# measured in May\n\nms round trip\ta\tb\tc\na\t-\t40\t60\nb\t40\t-\t81\nc\t60\t81\t-\n",
            "\u{feff}s; a; b; c\r\na; n/a; 0.02; 0.03\r\nb; ; ; 0.0405\r\n",
            "rtt (us),\"a\",b,c\na,,40000 us,60000\nb,,,81000\n",
            "ms,a,b,c,Share of nodes\na,,20,30,7\nb,,,40.5,7\nc,,,,7\n",
        ] {
            let scenario = scenario(text).expect(text);
            assert_eq!(
                (&scenario.zones, &scenario.network.between),
                (&expected.zones, &expected.network.between),
                "{text}"
            );
        }
    }

    #[test]
    fn matrix_file_sets_loss_jitter_rates_and_region_sizes() {
        let text = "ms,us,eu,asia\nus,,40,90\neu,,,120\nnodes,30%,70%,0%\n\n% loss,us,eu,asia\n\
            us,,0.5,1\neu,,,1\nms jitter,us,eu\nus,1,3\neu,3,1\nmbit/s,us,eu\nus,,100\n";
        let scenario = scenario(text).expect("valid tables");

        let names: Vec<_> = scenario.zones.iter().map(|zone| zone.name.as_str()).collect();
        assert_eq!(names, ["us", "eu"], "a region without nodes has no zone");
        assert_eq!(scenario.zone_of_nodes().iter().filter(|zone| **zone == 1).count(), 70);
        let network = scenario.network_between(0, 1);
        assert_eq!((network.loss, network.jitter), (0.005, Duration::from_millis(3)));
        assert_eq!(network.rate.bits_per_second, Some(100_000_000));
        assert_eq!(scenario.network_between(1, 1).jitter, Duration::from_millis(1));
    }

    #[test]
    fn errors_name_the_cell() {
        let cases = [
            "\n",
            "ms a b\na - 1\n",
            "ms,a,b,nodes\na,,1,0\nb,,,0\n",
            ",a,b\na,,1\n",
            "km,a,b\na,,1\n",
            "ms,a,b,c\na,,1\nb,,,2\n",
            "ms,a,b\n#\na,,x1\n",
            "s,a,b\na,,90.6\n",
            "ms,a,b\na,,-1\n",
            "ms,a,b\na,,1\na,,1\n",
            "ms,a,b\na,,1,4\n",
            "ms,a,北京\na,,1\n",
            "ms,a,b\na,,1\nlost,a,b\na,,1\n",
            "ms,a,b\na,,1\nloss,a,b\na,,7\n",
        ];

        let errors = testing::errors(cases, |text| scenario(text).expect_err(text));
        expect_file!["snapshots/regions.txt"].assert_eq(&errors);

        let many = (0..=MAX_ZONES).map(|number| format!(",r{number}")).collect::<String>();
        let error = scenario(&format!("ms{many}\n")).expect_err("too many");
        assert!(error.message.contains("line 1, column 66:"), "{error}");
    }
}
