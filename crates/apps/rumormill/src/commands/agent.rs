//! The command `agent`: runs some of the nodes for a coordinator on another host.

use std::{
    fs::File,
    io::{self, IsTerminal},
    os::fd::AsFd,
    time::Duration,
};

use clap::Args;
use rumormill_fleet::{AgentOptions, LocalHosting};
use rumormill_harness::{Error, OUTAGE_MAX, Registry};
use rumormill_sweep::files::failed;

use crate::{backends::fleet::VERSION, exit_code::DONE, options::values};

/// Arguments of `agent`.
#[derive(Debug, Args)]
pub(crate) struct AgentArgs {
    /// Offset of this host's clock, for tests
    #[arg(long, value_name = "TIME", default_value = "0s", value_parser = values::time)]
    pub(crate) clock_ahead: Duration,
    /// Filter of the log, in the form of RUST_LOG. The coordinator passes its own
    #[arg(long, value_name = "FILTER")]
    pub(crate) log: Option<String>,
}

/// Runs a share of the nodes until the run ends, and returns the exit code.
pub(crate) fn run(args: &AgentArgs, registry: &Registry) -> Result<u8, Error> {
    if io::stdin().is_terminal() {
        return Err(Error::BadInput("agents are started by rumormill run --hosts a,b,c".into()));
    }
    let options =
        AgentOptions { version: VERSION.to_owned(), silence_max: OUTAGE_MAX, clock_ahead: args.clock_ahead };
    let (input, output) =
        streams().map_err(|error| failed("cannot use standard input and output", &error))?;
    match rumormill_fleet::serve(&options, &mut LocalHosting::new(registry), input, output) {
        Ok(()) => Ok(DONE),
        Err(error) => Err(Error::Failed(error.to_string())),
    }
}

/// Takes over standard input and output. Texts that this process prints go to standard error from now on.
fn streams() -> io::Result<(File, File)> {
    let input = io::stdin().as_fd().try_clone_to_owned()?;
    let output = io::stdout().as_fd().try_clone_to_owned()?;
    rustix::stdio::dup2_stdout(io::stderr())?;
    Ok((input.into(), output.into()))
}
