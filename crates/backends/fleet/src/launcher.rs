//! Builds the commands that start agents locally, over ssh, on Slurm or on Kubernetes.
//!
//! An agent is a process that runs some of the nodes on behalf of the coordinator, which controls the run.

use std::{
    env, io,
    os::unix::process::CommandExt,
    path::PathBuf,
    process::{Command, Stdio},
    sync::Arc,
};

use itertools::Itertools;
use rumormill_coordinator::MAX_OUTAGE;
use rumormill_protocol::Error;
use rustix::io::Errno;
use tracing::info;

use crate::{
    pipe::{AgentPipe, AgentProcess},
    upload::OwnExecutable,
};

mod kubernetes;
mod pod_run;
mod pod_template;

pub use kubernetes::Pods;
pub(crate) use pod_run::PodGuard;
pub use pod_template::PodTemplate;

/// How to start agents. Each agent gets one command, whose stdin and stdout carry the control connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Launcher {
    /// Runs this many processes on this machine.
    Local(usize),
    /// OpenSSH starts an agent on each host.
    Ssh {
        /// Destinations that `ssh` accepts. Each can end with a port, as in `user@host:2222`.
        hosts: Vec<String>,
        /// Replaces the user's configuration file.
        config: Option<PathBuf>,
    },
    /// Slurm starts each agent on its own node.
    Slurm {
        /// The number of agents.
        agents: usize,
        /// Additional options for `srun`.
        options: Vec<String>,
    },
    /// Kubernetes starts each agent in its own pod.
    Kubernetes(Box<Pods>),
}

impl Launcher {
    /// The number of agents.
    pub const fn agents(&self) -> usize {
        match self {
            Self::Local(agents) | Self::Slurm { agents, .. } => *agents,
            Self::Ssh { hosts, .. } => hosts.len(),
            Self::Kubernetes(pods) => pods.agents,
        }
    }

    /// Returns one command per agent.
    ///
    /// `program` starts rumormill on a host, and `run` distinguishes this run's pods. `log_filter` is passed
    /// as an option because `ssh` and `kubectl` don't forward the environment.
    pub(crate) fn commands(
        &self,
        program: &[String],
        log_filter: Option<&str>,
        run: u32,
    ) -> Vec<AgentCommand> {
        let log = log_filter.map(|filter| format!("--log={filter}"));
        let agent: Vec<_> =
            program.iter().map(String::as_str).chain(["agent"]).chain(log.as_deref()).collect();

        match self {
            Self::Local(agents) => {
                (1..=*agents).map(|number| command(format!("process {number}"), agent.clone())).collect()
            }
            Self::Ssh { hosts, config } => {
                let config = config.as_ref().map(|file| format!("-F{}", file.display()));
                hosts.iter().map(|host| ssh(&agent, host, config.as_deref())).collect()
            }
            Self::Slurm { agents, options } => {
                // Inside a job, srun uses its nodes. Otherwise, each srun is a job that gets a whole node.
                let has_job = env::var_os("SLURM_JOB_ID").is_some();
                (0..*agents).map(|number| srun(&agent, number, has_job, options)).collect()
            }
            Self::Kubernetes(pods) => pods.commands(&agent, run),
        }
    }
}

/// Never prompt, say why a login fails, fail fast on unreachable hosts, and leave no ssh in the background.
const SSH_UNATTENDED: [&str; 6] = [
    "-T",
    "-oBatchMode=yes",
    "-oLogLevel=INFO",
    "-oConnectTimeout=10",
    "-oControlPersist=no",
    "-oRemoteCommand=none",
];

/// Denies hosts any access to the user's machine, regardless of the ssh configuration. `-k` disables Kerberos
/// ticket delegation.
const SSH_NO_FORWARDING: [&str; 5] =
    ["-oForwardAgent=no", "-oForwardX11=no", "-oClearAllForwardings=yes", "-oTunnel=no", "-k"];

/// The ssh keep-alive interval.
const SSH_ALIVE_SECONDS: u64 = 10;

fn ssh(agent: &[&str], host: &str, config: Option<&str>) -> AgentCommand {
    let interval = format!("-oServerAliveInterval={SSH_ALIVE_SECONDS}");
    let count = format!("-oServerAliveCountMax={}", MAX_OUTAGE.as_secs() / SSH_ALIVE_SECONDS);
    let (destination, port) = split_port(host);
    let agent = line(agent.iter().copied());

    let mut words = vec!["ssh"];
    words.extend(config.into_iter().chain(SSH_UNATTENDED).chain(SSH_NO_FORWARDING));
    words.extend(port.into_iter().flat_map(|port| ["-p", port]));
    words.extend([&interval, &count, "--", &destination, &agent]);
    command(host.to_owned(), words)
}

/// Splits `user@host:2222` or `[::1]:2222`. An IPv6 address without brackets and a URL stay as they are.
fn split_port(host: &str) -> (String, Option<&str>) {
    match host.rsplit_once(':') {
        _ if host.contains("://") => (host.to_owned(), None),
        Some((name, port)) if name.ends_with(']') || !name.contains(':') => {
            (name.replace(['[', ']'], ""), Some(port))
        }
        _ => (host.replace(['[', ']'], ""), None),
    }
}

fn srun(agent: &[&str], number: usize, has_job: bool, options: &[String]) -> AgentCommand {
    let relative = format!("--relative={number}");
    // The coordinator may itself run in a step that holds the job's cores.
    let node: &[&str] = if has_job { &[&relative, "--overlap"] } else { &["--exclusive"] };
    let options = options.iter().map(String::as_str);
    // Some sites bind each task to one core by default.
    let words =
        ["srun", "--nodes=1", "--ntasks=1", "--cpu-bind=none"].iter().chain(node).copied().chain(options);
    // `--exclusive` reserves the whole node, but gives its step only one core. A second step gets them all.
    let whole_node: &[&str] = if has_job { &[] } else { &["--", "srun", "--overlap", "--whole"] };
    let words = words.chain(whole_node.iter().copied());
    command(format!("Slurm node {}", number + 1), words.chain(["--"]).chain(agent.iter().copied()))
}

/// A command that starts one agent. `Display` formats it as a shell command line.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
#[display("{}", line(words.iter().map(String::as_str)))]
pub(crate) struct AgentCommand {
    /// Name of the agent's host for messages.
    pub(crate) name: String,
    words: Vec<String>,
}

fn command<'a>(name: String, words: impl IntoIterator<Item = &'a str>) -> AgentCommand {
    AgentCommand { name, words: words.into_iter().map(str::to_owned).collect() }
}

impl AgentCommand {
    /// Spawns the command. `log` receives its stderr lines, prefixed with the host name, and `program` is
    /// uploaded if the host requests it.
    pub(crate) fn start(
        &self,
        program: Option<Arc<OwnExecutable>>,
        log: fn(&str),
    ) -> Result<AgentPipe, Error> {
        let mut command = Command::new(&self.words[0]);
        command.args(&self.words[1..]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        // Ctrl-C must only reach the coordinator, so the command gets its own process group.
        let mut child =
            command.process_group(0).spawn().map_err(|error| cannot_start(&self.words[0], &error))?;
        info!(host = self.name, pid = child.id(), "started {self}");

        let input = child.stdin.take().expect("stdio was configured as piped");
        let output = child.stdout.take().expect("stdio was configured as piped");
        let process = Some(AgentProcess::new(child, self.name.clone(), program, log)?);
        Ok(AgentPipe { input: Box::new(input), output: Box::new(output), process })
    }
}

/// Describes a spawn failure, with a hint for the common causes.
fn cannot_start(program: &str, error: &io::Error) -> Error {
    let hint = match Errno::from_io_error(error) {
        Some(Errno::MFILE) => Some("raise the open file limit (`ulimit -n`), or use fewer agents"),
        Some(Errno::AGAIN) => Some("raise the process limit (`ulimit -u`), or use fewer agents"),
        Some(Errno::NOENT) => Some("install it, or add it to `PATH`"),
        _ => None,
    };
    Error::system(format!("cannot start `{program}`"), error).with_hints(hint)
}

/// Creates a command line for a shell.
fn line<'a>(words: impl IntoIterator<Item = &'a str>) -> String {
    words.into_iter().map(rumormill_results::text::shell_word).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_reads_quoted_words_unchanged() {
        let words = ["/opt/my tools/rumormill", "a:1", "it's", "$HOME", ""];
        let output = Command::new("sh").args(["-c", &format!("printf '%s\\n' {}", line(words))]).output();
        let output = output.expect("a shell exists");
        assert_eq!(String::from_utf8_lossy(&output.stdout), words.join("\n") + "\n");
        assert_eq!(line(["rumormill", "agent"]), "rumormill agent");
    }

    #[test]
    fn agents_get_the_log_filter_as_an_option() {
        let ssh = Launcher::Ssh { hosts: vec!["a".to_owned()], config: None };
        let slurm = Launcher::Slurm { agents: 1, options: Vec::new() };
        for launcher in [Launcher::Local(1), ssh, slurm] {
            let line = launcher.commands(&["rumormill".into()], Some("rumormill=debug"), 0)[0].to_string();
            assert!(line.contains("rumormill agent --log=rumormill=debug"), "{line}");
        }
    }

    #[test]
    fn a_host_can_name_its_port() {
        for (host, name, port) in [
            ("me@a:2222", "me@a", Some("2222")),
            ("[fd00::1]:22", "fd00::1", Some("22")),
            ("fd00::1", "fd00::1", None),
        ] {
            assert_eq!(split_port(host), (name.to_owned(), port));
        }
    }

    #[test]
    fn each_command_starts_one_agent() {
        let hosts = vec!["a".to_owned(), "user@b".to_owned()];
        let ssh = Launcher::Ssh { hosts, config: Some("my config".into()) };
        let [first, second] = &ssh.commands(&["/opt/my tools/rumormill".into()], None, 0)[..] else {
            panic!("one for each host")
        };
        assert_eq!(first.words[1], "-Fmy config");
        // A shell on the host splits the last word again.
        assert_eq!(
            second.words[second.words.len() - 3..],
            ["--", "user@b", "'/opt/my tools/rumormill' agent"]
        );

        let slurm = Launcher::Slurm { agents: 4, options: vec!["--partition=test".into()] };
        assert_eq!(slurm.commands(&["rumormill".into()], None, 0).len(), slurm.agents());
        let line =
            |has_job| srun(&["rumormill", "agent"], 3, has_job, &["--partition=test".into()]).to_string();
        let srun = "srun --nodes=1 --ntasks=1 --cpu-bind=none";
        assert_eq!(
            line(false),
            format!("{srun} --exclusive --partition=test -- srun --overlap --whole -- rumormill agent")
        );
        assert_eq!(line(true), format!("{srun} --relative=3 --overlap --partition=test -- rumormill agent"));
    }
}
