use anyhow::anyhow;
use nix::sys::signal::Signal;
use serde::Deserialize;

use crate::template::Template;

/// How a node leaves the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Template")]
pub enum Leave {
    /// Runs a command on the node's own machine.
    Command(Template),
    /// Sends a signal to all processes of the node, as Ctrl-C does in a terminal.
    Signal(Signal),
}

impl TryFrom<Template> for Leave {
    type Error = anyhow::Error;

    fn try_from(text: Template) -> anyhow::Result<Self> {
        let Some(name) = text.strip_prefix("signal ") else { return Ok(Self::Command(text)) };
        let signal = format!("SIG{name}").parse().map(Self::Signal);
        signal.map_err(|_| anyhow!("leave: there is no signal \"{name}\", but INT and TERM, for example"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signal_is_no_command() {
        #[derive(Deserialize)]
        struct Given {
            leave: Leave,
        }
        let parse = |text: &str| toml::from_str(text).map(|given: Given| given.leave);
        assert_eq!(parse("leave = 'signal INT'"), Ok(Leave::Signal(Signal::SIGINT)));
        assert!(matches!(parse("leave = 'serf leave'"), Ok(Leave::Command(_))));
        let problem = parse("leave = 'signal INTERRUPT'").expect_err("there is none").to_string();
        assert!(problem.contains("there is no signal \"INTERRUPT\""), "{problem}");
    }
}
