//! `rumormill agent`: hosts part of a cluster for a remote coordinator.

use std::{
    fs::File,
    io::{self, IsTerminal},
    os::fd::AsFd,
    time::Duration,
};

use clap::Args;
use rumormill_coordinator::{MAX_OUTAGE, Registry};
use rumormill_fleet::{AgentOptions, LocalNodeHost};
use rumormill_protocol::Error;
use rumormill_sweep::files::failed;

use crate::{backends::fleet::VERSION, exit_code::SUCCESS, option_values};

#[derive(Debug, Args)]
pub(crate) struct AgentArgs {
    /// Advance this host's clock (for testing)
    #[arg(long, value_name = "TIME", default_value = "0s", value_parser = option_values::time)]
    pub(crate) clock_ahead: Duration,
    /// Log filter in RUST_LOG syntax, passed by the coordinator
    #[arg(long, value_name = "FILTER")]
    pub(crate) log: Option<String>,
}

/// Serves the coordinator over stdin and stdout until the run ends.
pub(crate) fn run(args: &AgentArgs, registry: &Registry) -> Result<u8, Error> {
    if io::stdin().is_terminal() {
        return Err(Error::input("`agent` is an internal command that the coordinator launches")
            .hint("use `rumormill run --hosts a,b,c`"));
    }

    let options =
        AgentOptions { version: VERSION.to_owned(), idle_timeout: MAX_OUTAGE, clock_ahead: args.clock_ahead };
    let (input, output) = streams().map_err(|error| failed("failed to open stdin and stdout", &error))?;

    match rumormill_fleet::serve(&options, &mut LocalNodeHost::new(registry), input, output) {
        Ok(()) => Ok(SUCCESS),
        Err(error) => Err(error),
    }
}

/// Reserves stdin and stdout for the control protocol. Any other output is redirected to stderr so that it
/// can't corrupt the stream.
fn streams() -> io::Result<(File, File)> {
    let input = io::stdin().as_fd().try_clone_to_owned()?;
    let output = io::stdout().as_fd().try_clone_to_owned()?;
    rustix::stdio::dup2_stdout(io::stderr())?;
    Ok((input.into(), output.into()))
}
