//! Applies files as the command `run` does.

use rumormill_config::{ConfigError, ConfigFile, UserConfig};
use rumormill_models::{CassandraSettings, FocaSettings, MemberlistSettings, ValkeySettings};
use rumormill_protocol::SettingValue;
use rumormill_scenario::{Protocols, Scenario, ScenarioBuilder};

pub(crate) struct Outcome {
    pub(crate) scenario: Scenario,
    /// The settings that differ from the product's defaults, such as `gossip_nodes=4 rejoin_interval=60s`.
    pub(crate) settings: String,
    pub(crate) report: String,
    user_config: UserConfig,
}

pub(crate) fn builder(protocol: &str) -> ScenarioBuilder {
    let mut builder = ScenarioBuilder::new(protocols());
    builder.set(&format!("protocol={protocol}")).expect("a protocol");
    builder
}

pub(crate) fn protocols() -> Protocols {
    let mut protocols = Protocols::default();
    protocols.add::<MemberlistSettings>("memberlist");
    protocols.add::<FocaSettings>("foca");
    protocols.add::<CassandraSettings>("cassandra");
    protocols.add::<ValkeySettings>("valkey");
    protocols
}

/// Applies files, each with its name and text, and then settings. A name with a slash is in a directory.
pub(crate) fn apply(
    mut builder: ScenarioBuilder,
    files: &[(&str, &str)],
    settings: &[&str],
) -> Result<Outcome, ConfigError> {
    let file = |&(name, text): &(&str, &str)| ConfigFile {
        name: name.to_owned(),
        text: text.to_owned(),
        is_in_directory: name.contains('/'),
    };
    let (report, user_config) =
        rumormill_config::apply(&mut builder, &files.iter().map(file).collect::<Vec<_>>())?;
    for setting in settings {
        builder.set(setting)?;
    }
    let scenario = builder.finish()?;
    let product = scenario.node.product.expect("a product");
    let changes = protocols().find(product.name)?.changes(&scenario.node)?;
    let settings: Vec<_> = changes.iter().map(|(name, value)| format!("{name}={}", shown(*value))).collect();
    Ok(Outcome { scenario, settings: settings.join(" "), report: report.to_string(), user_config })
}

fn shown(value: SettingValue) -> String {
    match value {
        SettingValue::Duration(duration) => format!("{duration:?}"),
        SettingValue::Whole(number) => number.to_string(),
        SettingValue::Number(number) => format!("{number:?}"),
        SettingValue::Flag(flag) => flag.to_string(),
        SettingValue::Rate(rate) => format!("{rate:?}"),
        SettingValue::Name(name) => name.to_owned(),
    }
}

pub(crate) fn read_all(protocol: &str, files: &[(&str, &str)]) -> Result<Outcome, ConfigError> {
    apply(builder(protocol), files, &[])
}

pub(crate) fn read(protocol: &str, name: &str, text: &str) -> Outcome {
    read_all(protocol, &[(name, text)]).unwrap_or_else(|error| panic!("{text}\n{error}"))
}

/// The error for a file.
pub(crate) fn error(protocol: &str, name: &str, text: &str) -> ConfigError {
    read_all(protocol, &[(name, text)]).err().unwrap_or_else(|| panic!("accepted: {text}"))
}

/// Applies a file without an extension, and then settings.
pub(crate) fn scenario(protocol: &str, text: &str, settings: &[&str]) -> Result<Scenario, ConfigError> {
    apply(builder(protocol), &[("f", text)], settings).map(|outcome| outcome.scenario)
}

/// The lines for pasting.
pub(crate) fn printed(protocol: &str, text: &str, settings: &[&str]) -> String {
    let name = if text.starts_with("cluster-") { "f.conf" } else { "f" };
    let outcome = apply(builder(protocol), &[(name, text)], settings).expect("a valid scenario");
    outcome.user_config.changes(&outcome.scenario, &protocols()).expect("valid defaults")
}

/// Checks files without warnings. Each has its product, name and text, the expected settings, and a part of the report.
pub(crate) fn assert_taken(cases: &[(&str, &str, &str, &str, &str)]) {
    for (protocol, name, text, expected, remark) in cases {
        let Outcome { settings, report, .. } = read(protocol, name, text);
        assert_eq!(settings, *expected, "{text}\n{report}");
        // Few of these files have the variables with which Weaviate joins again.
        let has_warning = report.replace("Warning: Weaviate joins again", "").contains("Warning");
        assert!(report.contains(remark) && !has_warning, "{text}\n{report}");
    }
}

/// Checks files with a warning. Each has its product, name and text, the expected settings, and a part of the warning.
pub(crate) fn assert_warned(cases: &[(&str, &str, &str, &str, &str)]) {
    for (protocol, name, text, expected, warning) in cases {
        let Outcome { settings, report, .. } = read(protocol, name, text);
        assert_eq!(settings, *expected, "{text}\n{report}");
        assert!(
            report.split_once("Warning").is_some_and(|(_, rest)| rest.contains(warning)),
            "{text}\n{report}"
        );
    }
}
