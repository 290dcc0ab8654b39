//! The readers of `--config`. They take the gossip settings of a product, such as Consul, Loki or Redis. They read the
//! product's own file, Helm values, and a plain file of flags or variables.
//!
//! Start at [`apply`]. `content` parses a file or refuses it, and `scan` lists its assignments. `candidate` keeps
//! those about gossip, and `decision` chooses the values. Each protocol declares the keys of its products
//! ([`Product`]), and `readers` has their other rules. [`UserConfig`] writes the lines that change a setting in the
//! product.

mod candidate;
mod chart;
mod content;
mod decision;
mod error;
mod hcl;
mod lines;
mod mentions;
mod plain;
mod readers;
mod report;
mod scan;
mod template;
mod tree;
mod value;
mod variables;
mod writing;
mod yaml;

use rumormill_protocol::Product;
use rumormill_scenario::ScenarioBuilder;

use candidate::Findings;
use decision::{Decider, Decision};
pub use error::{ConfigError, RefusedKind};
pub use report::Report;
pub use writing::UserConfig;
pub use yaml::{YamlError, yaml_as_json};

/// A file with settings of a product.
#[derive(Clone, Debug)]
pub struct ConfigFile {
    /// The name in messages. Its extension tells the format.
    pub name: String,
    /// The content.
    pub text: String,
    /// Whether the user named only its directory. A product reads only some files of a directory.
    pub is_in_directory: bool,
}

/// Applies the gossip settings of the files to a scenario that names their product. Later files win.
///
/// # Errors
/// If the scenario names no product with such files, if a file is damaged or of another kind, or if a gossip setting
/// has no usable value.
pub fn apply(
    builder: &mut ScenarioBuilder,
    files: &[ConfigFile],
) -> Result<(Report, UserConfig), ConfigError> {
    let product = product(builder)?;
    let findings = Findings::new(product, files)?;
    let protocol = builder.protocols().find(product.name)?;
    let decider = Decider { product, protocol, preset: builder.preset(), files };
    let Decision { values, user_config, report } = decider.decide(findings)?;
    for (setting, value) in values {
        builder.set_value(&format!("node.{setting}"), value)?;
    }
    Ok((report, user_config))
}

/// The first product that the scenario names.
fn product(builder: &ScenarioBuilder) -> Result<&'static Product, ConfigError> {
    let names = builder.protocol_names();
    for name in &names {
        match builder.protocols().find(name)?.product {
            Some(product) if product.keys.is_empty() => return Err(ConfigError::NoSettings(product.title)),
            Some(product) => return Ok(product),
            None => {}
        }
    }
    let with_settings = builder.protocols().products().filter(|product| !product.keys.is_empty());
    let products = with_settings.map(|product| product.name).collect();
    Err(match names.into_iter().next() {
        Some(protocol) => ConfigError::NoProduct { protocol, products },
        None => ConfigError::NoProtocol { products },
    })
}
