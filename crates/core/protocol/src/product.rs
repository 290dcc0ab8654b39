//! Products that use a protocol: their defaults, and their names for settings.

use crate::SettingValue;

/// A product that uses a protocol. A scenario can name the product instead of the protocol.
#[derive(Clone, Copy, Debug)]
pub struct Product {
    /// Name in a scenario.
    pub name: &'static str,
    /// Name in texts.
    pub title: &'static str,
    /// A sentence about the nodes that gossip, if not all nodes of the product do.
    pub note: &'static str,
    /// The parts of the product that the model lacks, and that can change an answer.
    /// Each result names them in one line, so they are few words that continue [`omissions`](Self::omissions).
    pub leaves_out: &'static str,
    /// The versions and roles for which the simulated bytes hold. These few words also continue [`omissions`](Self::omissions).
    pub bytes_hold_for: &'static str,
    /// The protocol that a load test can measure instead, if users of the product cannot gossip values at a rate of their choice.
    pub nearest_library: Option<&'static str>,
    /// The settings whose defaults differ from those of the protocol.
    pub values: &'static [(&'static str, SettingValue)],
    /// The presets that the product has, its default first.
    pub presets: &'static [&'static str],
    /// The format of its configuration file.
    pub format: FileFormat,
    /// The settings that users of the product can change, with its names for them. All others are fixed.
    pub keys: &'static [ProductKey],
    /// Further keys that the configuration file needs, with their defaults. Such a file must have all keys.
    pub required: &'static [(&'static str, SettingValue)],
}

/// Software that has no model of its own. If a user asks for it, rumormill names the nearest protocol or product.
#[derive(Clone, Copy, Debug)]
pub struct Similar {
    /// Names of the software, in lower case.
    pub software: &'static [&'static str],
    /// The nearest product. `None` means the protocol itself.
    pub product: Option<&'static str>,
    /// The main difference between the software and this model, as a sentence without a full stop.
    pub differs: &'static str,
}

/// The format of a configuration file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileFormat {
    /// HCL, as in Consul and Nomad.
    Hcl,
    /// JSON, as in Serf.
    Json,
    /// YAML, as in Loki.
    Yaml,
    /// A key and its value on each line, as in Redis.
    Lines,
}

/// A setting of a product.
#[derive(Clone, Copy, Debug)]
pub struct ProductKey {
    /// Name of the setting in `[node]`.
    pub setting: &'static str,
    /// Path in the configuration file, such as `gossip_lan.probe_interval`. Names of options begin with `-`,
    /// and those of environment variables have only capitals.
    pub path: &'static str,
    /// The only preset to which the key applies. `None` if it applies to all.
    pub preset: Option<&'static str>,
    /// How the product writes the value.
    pub notation: Notation,
}

/// How a product writes the value of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notation {
    /// As a scenario does.
    Same,
    /// As a secret. The setting is true if there is one.
    Secret,
    /// As a flag. The names of the setting for `true` and `false` follow.
    Flag(&'static str, &'static str),
    /// As `yes` or `no`.
    YesNo,
    /// As a number of milliseconds.
    Milliseconds,
    /// The product has this value of the setting as soon as its key is set. The second text stands for the value of the key.
    Selects(&'static str, &'static str),
    /// As the name of one node. The setting is a pattern for the names of all nodes.
    Name {
        /// The key of the region that the product adds to the name after a dot, and its default.
        region: Option<(&'static str, &'static str)>,
        /// The end that the product adds to each name. `?` stands for a random letter.
        suffix: &'static str,
    },
}

impl Product {
    /// A product without settings. Others differ from it.
    pub const FIXED: Self = Self {
        name: "",
        title: "",
        note: "",
        leaves_out: "",
        bytes_hold_for: "",
        nearest_library: None,
        values: &[],
        presets: &[],
        format: FileFormat::Yaml,
        keys: &[],
        required: &[],
    };

    /// The line that says what the model of this product leaves out, and for which versions and roles its bytes hold.
    pub fn omissions(&self) -> String {
        format!(
            "The model of {} leaves out {}. Its bytes hold for {}.",
            self.title, self.leaves_out, self.bytes_hold_for
        )
    }

    /// The product's name for a setting. `None` if the setting is fixed.
    pub fn key(&self, setting: &str, preset: Option<&str>) -> Option<&ProductKey> {
        let preset = self.preset(preset);
        self.keys.iter().find(|key| key.setting == setting && key.applies(preset))
    }

    /// The preset with this name if the product has it, and otherwise the default of the product. `None` if it has no presets.
    pub fn preset(&self, requested: Option<&str>) -> Option<&'static str> {
        let known = self.presets.iter().find(|known| Some(**known) == requested);
        known.or(self.presets.first()).copied()
    }
}

impl ProductKey {
    /// Whether the key applies to a preset.
    pub fn applies(&self, preset: Option<&str>) -> bool {
        self.preset.is_none() || self.preset == preset
    }

    /// Whether the key is an option of the command line.
    pub const fn is_option(&self) -> bool {
        self.path.as_bytes()[0] == b'-'
    }

    /// Whether the key is an environment variable.
    pub fn is_variable(&self) -> bool {
        !self.is_option() && !self.path.bytes().any(|letter| letter.is_ascii_lowercase())
    }

    /// A key with the same values as the setting.
    pub const fn same(setting: &'static str, path: &'static str) -> Self {
        Self { setting, path, preset: None, notation: Notation::Same }
    }

    /// A key that applies only to one preset.
    pub const fn for_preset(preset: &'static str, setting: &'static str, path: &'static str) -> Self {
        Self { preset: Some(preset), ..Self::same(setting, path) }
    }

    /// A key that gives a setting one value, as soon as it is set. `example` stands for the value of the key.
    pub const fn selects(
        setting: &'static str,
        value: &'static str,
        path: &'static str,
        example: &'static str,
    ) -> Self {
        Self { notation: Notation::Selects(value, example), ..Self::same(setting, path) }
    }

    /// A key that holds the secret for encryption.
    pub const fn secret(setting: &'static str, path: &'static str) -> Self {
        Self { notation: Notation::Secret, ..Self::same(setting, path) }
    }

    /// A key that holds the name of a node.
    pub const fn name(path: &'static str) -> Self {
        Self { notation: Notation::Name { region: None, suffix: "" }, ..Self::same("name", path) }
    }
}
