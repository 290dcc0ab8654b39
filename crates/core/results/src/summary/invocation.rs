//! When, how and where a result was produced. Secrets and private paths are redacted, because summaries get
//! published.

use std::path::{Component, Path};

use rumormill_protocol::secret::{self, REDACTED};
use rumormill_scenario::Setting;
use serde::{Deserialize, Serialize};

use crate::Environment;

/// Options whose values go to other programs verbatim, so that we can't know what they contain.
const OPAQUE_OPTIONS: [&str; 2] = ["--library", "--srun"];

/// The origin of a result. The time and the command are empty if they are unknown.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Invocation {
    /// The start time in UTC, formatted as in RFC 3339.
    pub started_at: String,
    /// The [redacted](command_line) command line, without output options such as `--out`.
    pub command: String,
    /// The version of rumormill.
    pub version: String,
    /// The machine, the compiler and the commit.
    pub machine: Environment,
}

/// Quotes a command's arguments for a shell. Secrets are redacted, paths inside `working_directory` become
/// relative, and all other paths are reduced to their file name.
pub fn command_line(arguments: &[String], working_directory: &Path) -> String {
    let mut line = "rumormill".to_owned();
    let mut previous = "";
    for argument in arguments {
        let word = if OPAQUE_OPTIONS.contains(&previous) {
            REDACTED.to_owned()
        } else {
            redact(argument, Some(working_directory))
        };
        previous = argument;
        line += &format!(" {}", crate::text::shell_word(&word));
    }
    line
}

/// Removes secrets and private paths from a setting.
pub fn redact_setting(setting: &Setting) -> Setting {
    redact_line(&String::from(setting.clone())).into()
}

/// Like [`redact_setting`], for a line of a scenario file.
pub fn redact_line(line: &str) -> String {
    redact(line, None)
}

/// Redacts an argument or a setting, which may consist of `key=value` pairs and comma-separated lists.
fn redact(text: &str, working_directory: Option<&Path>) -> String {
    secret::redact(text)
        .split_inclusive([',', '='])
        .map(|part| shorten_path(part, working_directory))
        .collect()
}

fn shorten_path(text: &str, working_directory: Option<&Path>) -> String {
    let unquoted = text.trim_start_matches([' ', '"', '\'']);
    let quotes = &text[..text.len() - unquoted.len()];
    let path = Path::new(unquoted);

    let goes_up = path.components().any(|part| part == Component::ParentDir);
    if !goes_up && !path.has_root() && !unquoted.starts_with('~') {
        return text.to_owned();
    }
    match working_directory.and_then(|directory| path.strip_prefix(directory).ok()) {
        Some(inside) if !goes_up => format!("{quotes}./{}", inside.display()),
        _ => format!("{quotes}.../{}", path.file_name().unwrap_or_default().to_string_lossy()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_and_outside_paths_are_redacted() {
        for (arguments, expected) in [
            (
                &["--rate", "1/node", "--threshold", "bandwidth <= 2kB/s"][..],
                "--rate 1/node --threshold 'bandwidth <= 2kB/s'",
            ),
            (&["--set", "cluster.keys_per_node=8,16"], "--set cluster.keys_per_node=8,16"),
            (&["/home/ada/project/a.toml", "--values=/home/ada/data.txt"], "./a.toml --values=.../data.txt"),
            (&["--program", "../x/a.toml,~/b.toml"], "--program .../a.toml,.../b.toml"),
            (&["/home/ada/project/../private/a.toml"], ".../a.toml"),
            (
                &["--library", "node --token abc", "--srun", "--export=A=b"],
                "--library '<redacted>' --srun '<redacted>'",
            ),
            (&["--set", "node.encrypt_key=YWJj=="], "--set 'node.encrypt_key=<redacted>'"),
            (&["--set", "node.authToken=abc"], "--set 'node.authToken=<redacted>'"),
            (&["--set", "node.url=https://ada:abc@host"], "--set 'node.url=https://<redacted>@host'"),
        ] {
            let arguments: Vec<_> = arguments.iter().map(ToString::to_string).collect();
            assert_eq!(
                command_line(&arguments, Path::new("/home/ada/project")),
                format!("rumormill {expected}")
            );
        }
    }
}
