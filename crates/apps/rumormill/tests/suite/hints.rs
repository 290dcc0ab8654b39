//! Hints only suggest options that the current command accepts.

use crate::support::{error_message, output};

/// The long options that `text` mentions.
fn options(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| c != '-' && !c.is_ascii_alphanumeric()).filter(|word| word.starts_with("--"))
}

#[test]
fn shared_hints_suggest_an_accepted_option_or_name_another_command() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for line in [
        "check full",
        "hunt serf",
        "hunt --protocol serf",
        "hunt --set node.peers=uniform",
        "hunt --set phases.measure=1m --set fault=[{at='500s',kind='crash',nodes=1}]",
    ] {
        let (command, _) = line.split_once(' ').expect("a command and its arguments");
        let help = output(dir.path(), &format!("{command} --help"));
        let help = String::from_utf8_lossy(&help.stdout);
        // Skip descriptions and examples, which may mention the options of other commands.
        let declarations = help.lines().filter(|line| line.trim_start().starts_with('-'));
        let accepted: Vec<_> = declarations.flat_map(options).collect();

        let message = error_message(&output(dir.path(), line));
        for hint in
            message.lines().skip(1).filter(|hint| !hint.contains("`run") && !hint.contains("`rumormill run"))
        {
            for option in options(hint) {
                assert!(accepted.contains(&option), "`{command}` has no `{option}`: {message}");
            }
        }
    }
}
