//! The `leave` key of a recipe.
//!
//! A [recipe](crate::Recipe) is a TOML file that describes how to run a third-party program as a node.

use nix::sys::signal::Signal;
use rumormill_protocol::Error;
use serde::Deserialize;

use crate::template::Template;

/// How a node leaves the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Template")]
pub enum LeaveMethod {
    /// Runs a command in the node's namespaces.
    Command(Template),
    /// Sends a signal to all processes of the node, as Ctrl-C does in a terminal.
    Signal(Signal),
}

impl TryFrom<Template> for LeaveMethod {
    type Error = Error;

    fn try_from(text: Template) -> Result<Self, Error> {
        let Some(name) = text.strip_prefix("signal ") else { return Ok(Self::Command(text)) };
        let signal = format!("SIG{name}").parse().map(Self::Signal);
        signal.map_err(|_| {
            Error::input(format!(
                "invalid signal `{name}` for `leave`, expected a name such as `INT` or `TERM`"
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signals_and_commands_are_distinguished() {
        #[derive(Deserialize)]
        struct Given {
            leave: LeaveMethod,
        }
        let parse = |text: &str| toml::from_str(text).map(|given: Given| given.leave);
        assert_eq!(parse("leave = 'signal INT'"), Ok(LeaveMethod::Signal(Signal::SIGINT)));
        assert!(matches!(parse("leave = 'serf leave'"), Ok(LeaveMethod::Command(_))));
        let problem = parse("leave = 'signal INTERRUPT'").expect_err("input should be rejected").to_string();
        assert!(problem.contains("`INTERRUPT`"), "{problem}");
    }
}
