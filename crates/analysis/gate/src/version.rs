//! One of both versions, and the processes that measure it.

use std::{
    env,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
};

use anyhow::Context;
use rumormill_harness::Error;
use rumormill_metrics::{RunResult, VerdictStatus};
use rumormill_report::{Index, IndexEntry};
use rumormill_sweep::files::{
    RunDirectory, failed,
    result::{self, RESULT},
};
use tracing::info;

use crate::{
    Gate,
    copy::{self, Copies},
    running::wait,
};

/// A version with this many invalid runs is not measured again.
const INVALID_MAX: usize = 2;

/// One of both versions, with its runs so far.
pub(crate) struct Version {
    pub(crate) name: &'static str,
    /// A copy, so that a build during the runs changes nothing.
    pub(crate) program: PathBuf,
    /// The protocol of an executable.
    pub(crate) protocol: Option<String>,
    pub(crate) runs: Vec<RunResult>,
}

impl Version {
    /// Copies the program of a version.
    pub(crate) fn new(
        name: &'static str,
        program: &Path,
        protocol: Option<&str>,
        copies: &Copies,
    ) -> Result<Self, Error> {
        let program = copies.add(name, program)?;
        Ok(Self { name, program, protocol: protocol.map(str::to_owned), runs: Vec::new() })
    }

    /// Starts the next run.
    pub(crate) fn start(&self, gate: &Gate, home: &RunDirectory) -> Result<Child, Error> {
        let number = self.runs.len() + 1;
        let directory = home.within(self.name)?.path().join(directory(number));
        let mut command = self.command(gate)?;
        // Programs in real time never repeat a run exactly. With the same writes and crashes in each run, they differ less.
        let seed = if copy::is_recipe(&self.program) { 1 } else { number };
        command.args(["--quiet", "--seed", &seed.to_string(), "--out"]).arg(&directory);
        info!(?command, "run {number} of the {} version", self.name);
        let started = command.stdout(Stdio::null()).spawn();
        started
            .with_context(|| format!("cannot run the {} version, {}", self.name, self.program.display()))
            .map_err(Error::bad_input)
    }

    /// Waits for the end of a run, and reads its result. The run itself prints what went wrong.
    pub(crate) fn finish(&mut self, gate: &Gate, mut run: Child, home: &RunDirectory) -> Result<(), Error> {
        let status = wait(&mut run, self.name, None, &gate.interrupted)?;
        gate.check_interruption()?;
        let directory = home.within(self.name)?.path().join(directory(self.runs.len() + 1));
        let Ok(result) = result::read(&directory.join(RESULT)) else {
            return Err(self.does_not_run(gate, status, home));
        };
        self.runs.push(result);
        Ok(())
    }

    /// The error for a run that left no result below `home`.
    pub(crate) fn does_not_run(&self, gate: &Gate, status: ExitStatus, home: &RunDirectory) -> Error {
        let room = if (gate.has_failed)(status) { home.try_room() } else { Ok(()) };
        match room {
            Ok(()) => Error::BadInput(format!("the {} version does not run", self.name)),
            Err(error) => failed(&format!("cannot write the result of the {} version", self.name), &error),
        }
    }

    /// The command that measures this version once.
    fn command(&self, gate: &Gate) -> Result<Command, Error> {
        let mut command = if copy::is_recipe(&self.program) {
            let current_exe =
                env::current_exe().context("cannot find this program").map_err(Error::failed)?;
            let mut command = Command::new(current_exe);
            command.args(["run", "--program"]).arg(&self.program);
            command
        } else {
            let mut command = Command::new(&self.program);
            command.arg("run");
            command
        };
        match &gate.scenario {
            Some(file) => command.arg(file),
            None => command.args(["--preset", &gate.preset]),
        };
        for (option, value) in [
            ("--nodes", gate.nodes.as_deref()),
            ("--on", gate.backend()),
            ("--protocol", self.protocol.as_deref()),
        ] {
            if let Some(value) = value {
                command.args([option, value]);
            }
        }
        for setting in &gate.set {
            command.args(["--set", setting]);
        }
        Ok(command)
    }

    /// The reason why the runs are not valid, if there are several such runs.
    pub(crate) fn why_invalid(&self) -> Option<&str> {
        let invalid: Vec<_> =
            self.runs.iter().filter(|run| run.verdict.status == VerdictStatus::Invalid).collect();
        let why = invalid.first()?.verdict.reasons.first().map_or("", String::as_str);
        (invalid.len() >= INVALID_MAX).then_some(why)
    }

    /// Lists the runs, so that `diff` can compare all their metrics.
    pub(crate) fn index(&self) -> Index {
        let mut index = Index {
            scenario: self.runs.first().map_or_else(String::new, |run| run.scenario.clone()),
            repetitions: self.runs.len() as u64,
            ..Index::default()
        };
        for (position, run) in self.runs.iter().enumerate() {
            let mut entry =
                IndexEntry::new(directory(position + 1), String::new(), position as u64 + 1, run.seed);
            entry.finish(run);
            index.runs.push(entry);
        }
        index
    }
}

/// The directory of a run below that of its version.
pub(crate) fn directory(number: usize) -> String {
    format!("r{number:02}")
}
