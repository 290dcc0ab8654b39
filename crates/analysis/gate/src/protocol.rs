//! Chooses the protocol that the nodes of an executable run.

use std::{path::Path, process::Command};

use anyhow::Context;
use rumormill_harness::Error;
use rumormill_sweep::files::read_text;
use serde_json::Value;

use crate::{Gate, Programs, copy::is_recipe};

impl Gate {
    /// The protocol that both versions run. `None` for a recipe or a library, because these have only one.
    ///
    /// # Errors
    /// If the options name no protocol, and the new version does not add exactly one.
    pub fn choose_protocol(&self, programs: &Programs) -> Result<Option<String>, Error> {
        if self.library.is_some() {
            return Ok(None);
        }
        let program = &programs.new;
        if is_recipe(program) {
            return match &self.protocol {
                Some(_) => {
                    Err(Error::BadInput("--protocol: a recipe has no protocols to choose from".to_owned()))
                }
                None => Ok(None),
            };
        }
        if let Some(chosen) = self.protocol.clone().or_else(|| protocol_in_settings(&self.set)) {
            return Ok(Some(chosen));
        }
        if let Some(file) = &self.scenario {
            let text = read_text(file).map_err(|error| Error::BadInput(error.to_string()))?;
            let table = text.parse::<toml::Table>().ok();
            if let Some(toml::Value::String(chosen)) = table.and_then(|mut table| table.remove("protocol")) {
                return Ok(Some(chosen));
            }
        }
        let mut program_names = names(program)?;
        program_names.retain(|name| self.built_in.names().all(|standard| standard != name));
        let program = program.display();
        match &program_names[..] {
            [only] => Ok(Some(only.clone())),
            [] => Err(Error::BadInput(format!(
                "{program} adds no protocol of its own: choose one, such as --protocol memberlist"
            ))),
            several => {
                let several = several.join(", ");
                Err(Error::BadInput(format!(
                    "{program} has the protocols {several}: choose one with --protocol"
                )))
            }
        }
    }
}

/// The protocol of `--set protocol=NAME`.
fn protocol_in_settings(settings: &[String]) -> Option<String> {
    let chosen = settings.iter().rev().find_map(|setting| setting.strip_prefix("protocol="))?;
    Some(chosen.trim_matches('"').to_owned())
}

/// All protocols of an executable.
fn names(program: &Path) -> Result<Vec<String>, Error> {
    let answer = Command::new(program).args(["keys", "protocol", "--json"]).output();
    let answer =
        answer.with_context(|| format!("cannot run {}", program.display())).map_err(Error::bad_input)?;
    let keys: Value = serde_json::from_slice(&answer.stdout).unwrap_or_default();
    let mut keys = keys.as_array().into_iter().flatten();
    let takes = keys.find(|key| key["path"] == "protocol").and_then(|key| key["takes"].as_str());
    let Some(takes) = takes else {
        let problem = "does not have the command line of rumormill";
        return Err(Error::BadInput(format!("{} {problem}", program.display())));
    };
    // The names are in quotation marks, so every second piece is a name.
    Ok(takes.split('"').skip(1).step_by(2).map(str::to_owned).collect())
}
