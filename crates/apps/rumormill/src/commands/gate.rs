//! The command `gate`: measures two versions of a program in turn, until it is clear whether the new one is worse.

mod advice;
mod base;
mod copy;
mod faults;
mod protocol;
mod running;

use std::{
    env,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    time::{Duration, Instant},
};

use clap::Args;
use humantime::format_duration;
use rumormill_metrics::{Answer, Counted, Growth, Limit, RunResult, Status, can_answer, growths};
use rumormill_report::{Entry, Index, Versions};
use rumormill_session::Failure;

use crate::{
    exit_code::{DONE, FAILED, LIMIT_BROKEN, NOT_VALID},
    files::{
        NewDirectory, RunDirectory, failed,
        result::{self, RESULT},
    },
    options::{figures, limits},
    terminal::{interruption, output},
};
use running::wait;

/// The file with the comparison for a comment on a pull request.
const COMMENT: &str = "comment.md";

/// The file with the same comparison as a picture.
const PICTURE: &str = "comparison.svg";

/// A version with this many invalid runs is not measured again.
const INVALID_MAX: usize = 2;

/// The smallest number of runs of each version that shows how much they differ by chance.
const RUNS_LEAST: usize = 3;

/// Like [`RUNS_LEAST`], in virtual time. More runs meet more combinations of faults.
const SIMULATED_LEAST: usize = 5;

/// The default of `--within` for real programs and nodes.
const WITHIN: Duration = Duration::from_secs(7 * 60);

/// The default of `--within` in virtual time, and with `--hunt`.
const SIMULATED_WITHIN: Duration = Duration::from_secs(50);
const HUNT_WITHIN: Duration = Duration::from_secs(5 * 60);

/// With `--hunt`, the runs without faults get this part of the time.
const PART_OF_RUNS: u32 = 3;

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill gate gossip.toml --base origin/main
  rumormill gate gossip.toml --base origin/main --build make --require 'bandwidth <= +10%'
  rumormill gate slow.toml fast.toml --nodes 50
  rumormill gate target/release/mine --base origin/main --build 'cargo build --release' --on sim

A program is a recipe, or an executable that has your protocol and the command line of rumormill. gate measures both
versions in turn until it can tell whether the new one is worse. These figures count:
  wire        bytes that a node sends
  reach       time until a write reaches all nodes
  missing     writes that some node never gets
  detect      time until all nodes know of a crash
  unnoticed   crashes that some node never notices
  recovery    time until the cluster has recovered from a fault
  join-known  time until all nodes know a new node
  false-dead  live nodes that are declared dead
A figure is worse if it grew by more than 5 %, and if this is no chance.

Exit codes: 0 no regression was found, 1 a regression, 2 bad input, or a version does not build or run, 3 not measured.";

#[derive(Debug, Args)]
pub(crate) struct Gate {
    /// Recipe or executable of the old version, and of the new one. With --base, only one
    #[arg(value_name = "PROGRAM", required_unless_present = "library", num_args = 1..=2)]
    pub(crate) programs: Vec<PathBuf>,
    /// Command that starts your library as all nodes, such as "python3 gossip.py". It runs in the directories of both versions
    #[arg(long, value_name = "COMMAND", requires = "base", conflicts_with_all = ["programs", "protocol"])]
    pub(crate) library: Option<String>,
    /// Commit of the old version, such as origin/main. The new version is the working tree
    #[arg(long, value_name = "COMMIT")]
    pub(crate) base: Option<String>,
    /// Command that builds a version in the current directory, such as make. The old version is built beside the repository
    #[arg(long, value_name = "COMMAND", requires = "base", default_value = "", hide_default_value = true)]
    pub(crate) build: String,
    /// Only builds both versions, so that the next call starts sooner
    #[arg(long, requires = "base")]
    pub(crate) prepare: bool,
    /// Protocol of the nodes, if the versions are executables [default: the one that the program adds itself]
    #[arg(long, value_name = "NAME")]
    pub(crate) protocol: Option<String>,
    /// Scenario file
    #[arg(long, value_name = "FILE.toml", conflicts_with = "preset")]
    pub(crate) scenario: Option<PathBuf>,
    /// Built-in scenario, such as crash or writes
    #[arg(long, value_name = "NAME", default_value = "versions")]
    pub(crate) preset: String,
    /// Number of nodes (cluster.nodes)
    #[arg(long, value_name = "N")]
    pub(crate) nodes: Option<String>,
    /// World of the nodes, if the versions are executables: local or sim
    #[arg(long, value_name = "WORLD")]
    pub(crate) on: Option<String>,
    /// Sets any key of the scenario, such as network.loss=0.01; may be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    /// Sets the limit of one figure, such as 'bandwidth <= +10%'. The other figures still count; may be repeated
    #[arg(long, value_name = "LIMIT")]
    pub(crate) require: Vec<String>,
    /// Counts only these figures, such as bandwidth,detection
    #[arg(long, value_name = "FIGURE,...", value_delimiter = ',')]
    pub(crate) only: Vec<String>,
    /// Also tests both versions with many faults of one node, as the command hunt does. Needs --on sim
    #[arg(long)]
    pub(crate) hunt: bool,
    /// Stops after this time, even if some figures are not decided [default: 7m, 50s with --on sim, and 5m with --hunt]
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    pub(crate) within: Option<Duration>,
    /// Directory for the results [default: runs/TIME-gate]
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
}

/// One of both versions, with its runs so far.
struct Version {
    name: &'static str,
    /// A copy, so that a build during the runs changes nothing.
    program: PathBuf,
    /// The protocol of an executable.
    protocol: Option<String>,
    runs: Vec<RunResult>,
}

/// Measures both versions, prints the comparison, and returns the exit code.
pub(crate) fn carry_out(mut asked: Gate) -> Result<u8, Failure> {
    if asked.library.is_some() {
        asked.on = Some("sim".to_owned());
    }
    let asked = &asked;
    let mut limits = limits(&asked.require, true)?;
    let counted = Counted::new(&limits, &figures("--only", &asked.only)?);
    if limits.iter().filter_map(Limit::allowed_growth).any(|allowed| allowed < 0.0) {
        return Err(Failure::BadInput("--require: gate cannot demand an improvement: use diff".to_owned()));
    }
    limits.retain(|limit| limit.allowed_growth().is_none());
    if limits.iter().any(Limit::is_change) {
        return Err(Failure::BadInput(
            "--require: gate takes no lower limit for a change: use diff".to_owned(),
        ));
    }
    if asked.hunt && asked.on.as_deref() != Some("sim") {
        return Err(Failure::BadInput("--hunt compares simulated nodes: add --on sim".to_owned()));
    }
    let [old, new] = programs(asked)?;
    if asked.prepare {
        return Ok(DONE);
    }
    let protocol = if asked.library.is_some() { None } else { protocol::choose(asked, &new)? };
    output::print(&headline(asked, protocol.as_deref()))?;
    interruption::watch(false)?;
    let home = NewDirectory::claim(asked.out.as_deref(), "gate")?;
    let copies = copy::Copies::new(home.draft.path())?;
    let [old, new] = match &asked.library {
        Some(library) => copies.starters(library, [&old, &new])?,
        None => [old, new],
    };
    let version = |name, program: &Path| -> Result<Version, Failure> {
        let program = copies.add(name, program)?;
        Ok(Version { name, program, protocol: protocol.clone(), runs: Vec::new() })
    };
    let (mut old, mut new) = (version("old", &old)?, version("new", &new)?);
    let (began, within) = (Instant::now(), within(asked));
    let of_runs = if asked.hunt { within / PART_OF_RUNS } else { within };
    let found = repeat(asked, &counted, &home.draft, [&mut old, &mut new], of_runs)?;
    let (mut broken, mut obstacle) = (broken(&limits, &new.runs), obstacle(&found, [&old, &new]));
    if asked.hunt {
        let faults::Compared { worse, tested: [tested, all] } =
            faults::compare(asked, &old, &new, &home, began + within)?;
        broken.extend(worse);
        if tested < all {
            output::complain(&format!("the time was enough for {tested} of {all} faults: see --within"));
        }
        if tested == 0 {
            obstacle.get_or_insert_with(|| "No fault was tested. Use more time (--within).".to_owned());
        }
    }
    drop(copies);
    finish(asked, &found, &broken, obstacle.as_deref(), [&old, &new], &home)
}

/// The longest duration of the command.
fn within(asked: &Gate) -> Duration {
    let usual = match is_simulated(asked) {
        _ if asked.hunt => HUNT_WITHIN,
        true => SIMULATED_WITHIN,
        false => WITHIN,
    };
    asked.within.unwrap_or(usual)
}

/// Whether the versions run in virtual time.
fn is_simulated(asked: &Gate) -> bool {
    asked.on.as_deref() == Some("sim")
}

/// The first line of the output: what is measured.
fn headline(asked: &Gate, protocol: Option<&str>) -> String {
    let protocol = protocol.map_or_else(String::new, |name| format!("the protocol {name} of "));
    match (&asked.programs[..], &asked.base) {
        ([old, new], _) => format!("Compares {protocol}{} and {}.\n\n", old.display(), new.display()),
        (programs, base) => {
            let library = asked.library.clone().unwrap_or_default();
            let program = programs.first().map_or(library, |program| program.display().to_string());
            let base = base.as_deref().unwrap_or_default();
            format!("Compares {protocol}{program} in {base} and in the working tree.\n\n")
        }
    }
}

/// Runs both versions in turn until all figures are decided, or the time is over.
fn repeat(
    asked: &Gate,
    counted: &[Counted],
    home: &RunDirectory,
    [old, new]: [&mut Version; 2],
    within: Duration,
) -> Result<Vec<Growth>, Failure> {
    let is_simulated = is_simulated(asked);
    let (began, least) = (Instant::now(), if is_simulated { SIMULATED_LEAST } else { RUNS_LEAST });
    loop {
        let before = began.elapsed();
        if is_simulated {
            // A busy machine does not change virtual time.
            let (of_new, of_old) = (new.start(asked, home), old.start(asked, home));
            // Both must end, even if one fails or does not start.
            let ended =
                [of_new.and_then(|run| new.finish(run, home)), of_old.and_then(|run| old.finish(run, home))];
            ended.into_iter().collect::<Result<(), Failure>>()?;
        } else {
            // The order changes, so that a machine that becomes slower affects both versions alike.
            let new_is_first = new.runs.len().is_multiple_of(2);
            let (first, second) = if new_is_first { (&mut *new, &mut *old) } else { (&mut *old, &mut *new) };
            for version in [first, second] {
                let run = version.start(asked, home)?;
                version.finish(run, home)?;
            }
        }
        let runs = new.runs.len();
        let elapsed = began.elapsed();
        let is_over = elapsed + (elapsed - before) > within
            || old.why_invalid().is_some()
            || new.why_invalid().is_some();
        if runs < least && !is_over {
            continue;
        }
        let found = growths(counted, &old.runs, &new.runs, runs.saturating_sub(least) + 1);
        let is_worse = found.iter().any(|growth| growth.answer == Answer::Worse);
        let open: Vec<&str> = found
            .iter()
            .filter(|growth| growth.answer == Answer::Open)
            .map(|growth| growth.figure.name.as_str())
            .collect();
        if is_worse || open.is_empty() || is_over {
            return Ok(found);
        }
        if !is_simulated {
            output::complain(&format!(
                "run {runs} of each version ended after {}, not decided yet: {}",
                format_duration(Duration::from_secs(elapsed.as_secs())),
                open.join(", ")
            ));
        }
    }
}

/// The old and the new program.
fn programs(asked: &Gate) -> Result<[PathBuf; 2], Failure> {
    match (&asked.programs[..], &asked.base) {
        ([old, new], None) => Ok([old.clone(), new.clone()]),
        ([program], Some(_)) if program.is_absolute() => {
            let problem = "with --base, give a path relative to the current directory";
            Err(Failure::BadInput(format!("{}: {problem}", program.display())))
        }
        // A library runs in the directory of its version.
        ([], Some(base)) => Ok([base::build(base, &asked.build, Path::new("."))?, PathBuf::from(".")]),
        ([program], Some(base)) => Ok([base::build(base, &asked.build, program)?, program.clone()]),
        _ => {
            Err(Failure::BadInput("gate compares two programs, or one program with --base COMMIT".to_owned()))
        }
    }
}

/// Explains the limits for values, such as `detection <= 15s`, that more than half of the runs exceed.
fn broken(limits: &[Limit], runs: &[RunResult]) -> Vec<String> {
    let mut sentences = Vec::new();
    for limit in limits {
        let variants = runs.iter().flat_map(|run| &run.variants);
        let mut broken: Vec<String> = variants.filter_map(|variant| limit.broken_by(variant, None)).collect();
        if 2 * broken.len() > runs.len() {
            sentences.push(broken.swap_remove(0));
        }
    }
    sentences
}

/// Writes the files, prints the comparison, and returns the exit code.
fn finish(
    asked: &Gate,
    found: &[Growth],
    broken: &[String],
    obstacle: Option<&str>,
    [old, new]: [&Version; 2],
    home: &NewDirectory,
) -> Result<u8, Failure> {
    for version in [old, new] {
        home.draft.within(version.name)?.write_all(version.index().exports())?;
    }
    let command = advice::command(asked, found, old, new, home.path());
    let inside = advice::command(asked, found, old, new, Path::new(""));
    let versions = Versions { growths: found, broken, runs: old.runs.len(), command: &command, obstacle };
    // The comment is read where the results are an archive of their own.
    home.draft.write(COMMENT, Versions { command: &inside, ..versions.clone() }.markdown().as_bytes())?;
    home.draft.write(PICTURE, versions.picture().as_bytes())?;
    home.finish()?;
    let reports = [old, new].map(|version| home.path().join(version.name).join(Index::PAGE));
    let [of_old, of_new] = reports.each_ref().map(|path| path.display());
    output::print(&format!("{}\nAll figures: {of_old} and {of_new}\n", versions.text()))?;
    Ok(match (versions.is_worse(), obstacle) {
        (true, _) => LIMIT_BROKEN,
        (false, Some(_)) => NOT_VALID,
        (false, None) => DONE,
    })
}

/// The reason why the runs cannot answer, and what helps.
fn obstacle(found: &[Growth], versions: [&Version; 2]) -> Option<String> {
    for version in versions {
        if let Some(why) = version.why_invalid() {
            return Some(format!("runs of the {} version are not valid. {why}", version.name));
        }
    }
    if can_answer(found) {
        return None;
    }
    let runs = || versions.into_iter().flat_map(|version| &version.runs);
    let why = runs().find_map(|run| run.verdict.reasons.first()).map_or_else(
        || "the runs of one version differ too much.".to_owned(),
        |why| format!("this machine is too busy. {why}"),
    );
    Some(format!("{why} Use fewer nodes (--nodes), a quieter machine, or more time (--within)."))
}

impl Version {
    /// Starts the next run.
    fn start(&self, asked: &Gate, home: &RunDirectory) -> Result<Child, Failure> {
        let number = self.runs.len() + 1;
        let directory = home.within(self.name)?.path().join(directory(number));
        let mut command = self.command(asked)?;
        // Programs in real time never repeat a run exactly. With the same writes and crashes in each run, they differ less.
        let seed = if copy::is_recipe(&self.program) { 1 } else { number };
        command.args(["--quiet", "--seed", &seed.to_string(), "--out"]).arg(&directory);
        let failed = |error| {
            let program = self.program.display();
            Failure::BadInput(format!("cannot run the {} version, {program}: {error}", self.name))
        };
        command.stdout(Stdio::null()).spawn().map_err(failed)
    }

    /// Waits for the end of a run, and reads its result. The run itself prints what went wrong.
    fn finish(&mut self, mut run: Child, home: &RunDirectory) -> Result<(), Failure> {
        let status = wait(&mut run, self.name, None)?;
        interruption::check()?;
        let directory = home.within(self.name)?.path().join(directory(self.runs.len() + 1));
        let Ok(result) = result::read(&directory.join(RESULT)) else {
            return Err(self.does_not_run(status, home));
        };
        self.runs.push(result);
        Ok(())
    }

    /// The error for a run that left no result below `home`.
    fn does_not_run(&self, status: ExitStatus, home: &RunDirectory) -> Failure {
        let room = if status.code() == Some(FAILED.into()) { home.try_room() } else { Ok(()) };
        match room {
            Ok(()) => Failure::BadInput(format!("the {} version does not run", self.name)),
            Err(error) => failed(&format!("cannot write the result of the {} version", self.name), &error),
        }
    }

    /// The command that measures this version once.
    fn command(&self, asked: &Gate) -> Result<Command, Failure> {
        let mut command = if copy::is_recipe(&self.program) {
            let own = env::current_exe();
            let own = own.map_err(|error| Failure::Undone(format!("cannot find this program: {error}")))?;
            let mut command = Command::new(own);
            command.args(["run", "--program"]).arg(&self.program);
            command
        } else {
            let mut command = Command::new(&self.program);
            command.arg("run");
            command
        };
        match &asked.scenario {
            Some(file) => command.arg(file),
            None => command.args(["--preset", &asked.preset]),
        };
        for (option, value) in
            [("--nodes", &asked.nodes), ("--on", &asked.on), ("--protocol", &self.protocol)]
        {
            if let Some(value) = value {
                command.args([option, value]);
            }
        }
        for setting in &asked.set {
            command.args(["--set", setting]);
        }
        Ok(command)
    }

    /// The reason why the runs are not valid, if there are several such runs.
    fn why_invalid(&self) -> Option<&str> {
        let invalid: Vec<_> = self.runs.iter().filter(|run| run.verdict.status == Status::Invalid).collect();
        let why = invalid.first()?.verdict.reasons.first().map_or("", String::as_str);
        (invalid.len() >= INVALID_MAX).then_some(why)
    }

    /// Lists the runs, so that `diff` can compare all their figures.
    fn index(&self) -> Index {
        let mut index = Index {
            scenario: self.runs.first().map_or_else(String::new, |run| run.scenario.clone()),
            repetitions: self.runs.len() as u64,
            ..Index::default()
        };
        for (at, run) in self.runs.iter().enumerate() {
            let mut entry = Entry::new(directory(at + 1), String::new(), at as u64 + 1, run.seed);
            entry.finish(run);
            index.runs.push(entry);
        }
        index
    }
}

/// The directory of a run below that of its version.
fn directory(number: usize) -> String {
    format!("r{number:02}")
}
