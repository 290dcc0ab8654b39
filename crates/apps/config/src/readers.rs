//! The ways in which products read their configuration. A [`Product`] declares its keys, and a [`Reader`] adds the
//! rules for reading them.
//!
//! A new reader is one module in `readers/`, and one line in [`READERS`].

mod alertmanager;
mod cassandra;
mod consul;
mod dskit;
mod metallb;
mod nomad;
mod serf;
mod valkey;
mod weaviate;

use rumormill_protocol::{FileFormat, Product, ProductKey};

use crate::{
    candidate::Candidate,
    chart,
    mentions::letters,
    report::Warning,
    scan::{Assignment, Origin, RawValue},
    value,
};

const READERS: &[Reader] = &[
    alertmanager::READER,
    cassandra::READER,
    consul::READER,
    dskit::READER,
    metallb::READER,
    nomad::READER,
    serf::READER,
    valkey::READER,
    weaviate::READER,
];

/// The rules by which a product reads its configuration. In all names, one dash stands for one or two.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reader {
    /// The names of the products.
    pub(crate) products: &'static [&'static str],
    /// The extensions of the files that count in a directory.
    pub(crate) extensions: &'static [&'static str],
    /// The suffixes of files in a directory that are skipped despite their extension.
    pub(crate) skipped_files: &'static [&'static str],
    /// The tables of Helm values that describe processes of the product, separated by spaces. Other tables describe
    /// other services.
    pub(crate) components: &'static str,
    /// The keys of Helm values, the flags and the variables whose value is a whole file of the product.
    pub(crate) file_holders: &'static [&'static str],
    /// The prefixes of variables that hold flags, besides the product's name. For example, `JVM_` matches `JVM_OPTS`.
    pub(crate) flag_holders: &'static [&'static str],
    /// Other names of keys and tables. If Helm values have a setting twice, the later alias wins.
    pub(crate) aliases: &'static [Alias],
    /// The prefixes of all gossip settings. An unknown name with such a prefix is reported.
    pub(crate) sections: &'static [&'static str],
    /// Whether the product has a file only for gossip. All its keys then count as a section.
    pub(crate) is_all_gossip: bool,
    /// The settings in the sections that are not simulated, without the section's prefix and separated by spaces.
    pub(crate) unsimulated: &'static str,
    /// The whole names of further settings for gossip that the model lacks, separated by spaces.
    pub(crate) unsimulated_elsewhere: &'static str,
    /// The settings outside the sections whose value can make the simulation wrong.
    pub(crate) caveats: &'static [Caveat],
    /// Whether the product's keys are case-insensitive.
    pub(crate) ignores_case: bool,
    /// Whether an unknown key in a section is an error. This fits only if all versions of the product have the same keys.
    pub(crate) refuses_unknown: bool,
    /// Reads a switch. `None` if the product refuses the word.
    pub(crate) switch: fn(&str, Origin) -> Option<bool>,
    /// Applies the product's rules about several settings.
    pub(crate) combine: fn(&Product, &mut Vec<Candidate>) -> Option<Warning>,
}

/// A setting that rumormill does not apply, but warns of.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Caveat {
    /// The end of its name.
    ending: &'static str,
    /// The values that need the warning.
    values: &'static [&'static str],
    /// The text that follows the name in a sentence.
    pub(crate) warning: &'static str,
}

/// Another name of a key, such as an old name, an option, or a key in the values of a Helm chart.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Alias {
    /// The other name. The name of a table ends with a dot.
    pub(crate) name: &'static str,
    /// The name in the product's own file.
    pub(crate) path: &'static str,
    /// Whether it is a key of Helm values. It then counts in each table of the product.
    pub(crate) is_in_values: bool,
}

impl Alias {
    const fn new(name: &'static str, path: &'static str) -> Self {
        Self { name, path, is_in_values: false }
    }

    const fn in_values(name: &'static str, path: &'static str) -> Self {
        Self { name, path, is_in_values: true }
    }

    /// The product's own name for a dotted path in Helm values. `None` if this alias does not apply.
    fn translate(&self, path: &str, product: &Product) -> Option<String> {
        let path = format!(".{path}");
        let (table, rest) = path.rsplit_once(&format!(".{}", self.name))?;
        let is_whole = rest.is_empty() || self.name.ends_with('.');
        (is_whole && chart::is_of_product(table, product)).then(|| format!("{}{rest}", self.path))
    }
}

/// The product's own name for an assignment.
pub(crate) struct OwnName {
    pub(crate) path: String,
    /// The value with the highest rank wins.
    pub(crate) rank: usize,
}

impl Reader {
    /// The reader of a product that has only the keys that it declares.
    const PLAIN: Self = Self {
        products: &[],
        extensions: &["yaml", "yml", "json", "env"],
        skipped_files: &[],
        components: "",
        file_holders: &[],
        flag_holders: &[],
        aliases: &[],
        sections: &[],
        is_all_gossip: false,
        unsimulated: "",
        unsimulated_elsewhere: "",
        caveats: &[],
        ignores_case: false,
        refuses_unknown: false,
        switch: value::go_switch,
        combine: |_, _| None,
    };

    pub(crate) fn of(product: &Product) -> &'static Self {
        READERS.iter().find(|reader| reader.products.contains(&product.name)).unwrap_or(&Self::PLAIN)
    }

    /// Translates aliases. `None` if the product does not read such assignments, such as keys in another format.
    pub(crate) fn own_name(&self, product: &Product, assignment: &Assignment) -> Option<OwnName> {
        let name = &assignment.name;
        let mut rank = 0;
        match assignment.origin {
            Origin::Option => rank = usize::MAX,
            Origin::Variable if product.keys.iter().any(ProductKey::is_variable) => {}
            // The script of a container image writes such a variable into the file.
            Origin::Variable if self.aliases.iter().any(|alias| alias.name == name) => rank = usize::MAX - 1,
            Origin::Variable => return None,
            Origin::Key(format) => {
                for (index, alias) in self.aliases.iter().enumerate().filter(|(_, alias)| alias.is_in_values)
                {
                    if let Some(path) = alias.translate(name, product) {
                        return Some(OwnName { path, rank: index + 1 });
                    }
                }
                // JSON is valid HCL and valid YAML.
                let is_json = format == FileFormat::Json && product.format != FileFormat::Lines;
                if format != product.format && !is_json || name.starts_with('-') {
                    return None;
                }
            }
        }
        let alias = self.aliases.iter().find(|alias| !alias.is_in_values && self.is_same(alias.name, name));
        Some(OwnName { path: alias.map_or(name.as_str(), |alias| alias.path).to_owned(), rank })
    }

    /// Whether the product reads this file of a directory.
    pub(crate) fn reads_in_directory(&self, path: &str) -> bool {
        let name = path.rsplit('/').next().unwrap_or(path);
        let has_extension =
            name.rsplit_once('.').is_some_and(|(_, extension)| self.extensions.contains(&extension));
        has_extension && !self.skipped_files.iter().any(|end| name.ends_with(end))
    }

    pub(crate) fn caveat(&self, assignment: &Assignment) -> Option<&Caveat> {
        let (RawValue::Text(value) | RawValue::NextWord(Some(value))) = &assignment.value else {
            return None;
        };
        let applies = |caveat: &&Caveat| {
            assignment.name.ends_with(caveat.ending) && caveat.values.contains(&value.as_str())
        };
        self.caveats.iter().find(applies)
    }

    /// Whether the product takes two names as the same.
    pub(crate) fn is_same(&self, one: &str, other: &str) -> bool {
        let one = one_dash(one);
        let other = one_dash(other);
        if self.ignores_case { one.eq_ignore_ascii_case(other) } else { one == other }
    }

    /// The part of a path after the prefix of its section. `None` outside the sections.
    pub(crate) fn in_section<'a>(&self, path: &'a str) -> Option<&'a str> {
        self.sections.iter().find_map(|section| {
            let (prefix, rest) = one_dash(path).split_at_checked(one_dash(section).len())?;
            self.is_same(prefix, section).then_some(rest)
        })
    }

    /// Whether a path is a setting of the product that the model lacks.
    pub(crate) fn is_unsimulated(&self, path: &str) -> bool {
        match self.in_section(path).map(letters) {
            Some(own) => self.unsimulated.split_whitespace().any(|name| letters(name) == own),
            None => self.unsimulated_elsewhere.split_whitespace().any(|name| self.is_same(name, path)),
        }
    }
}

fn one_dash(name: &str) -> &str {
    if name.starts_with("--") { &name[1..] } else { name }
}
