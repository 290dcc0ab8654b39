//! Command-line options for multi-host runs (the `fleet` backend).

mod host_list;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use clap::{ArgAction, Args, ValueEnum};
use rumormill_fleet::{Fleet, HostOptions, Interface, Launcher, PodTemplate, Pods};
use rumormill_local::PortRange;
use rumormill_protocol::Error;
use rumormill_sweep::files::read_text;

use crate::{
    option_values,
    terminal::{log, output},
};

/// The `--version` string. The coordinator and its agents must agree on it.
pub(crate) const VERSION: &str =
    concat!("rumormill ", env!("CARGO_PKG_VERSION"), " (commit ", env!("RUMORMILL_COMMIT"), ")");

const FLEET_HEADING: &str = "Multi-host";

/// The maximum number of agents in a run.
pub(crate) const MAX_AGENTS: usize = 1_024;

const DEFAULT_WAIT: Duration = Duration::from_secs(600);
/// Maximum length of the scenario name within a pod name, which Kubernetes limits to 63 characters.
const MAX_LABEL_CHARS: usize = 30;

/// How agents are launched.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Engine {
    /// OpenSSH, one agent on each of --hosts
    Ssh,
    /// Slurm's srun, one agent per node
    Slurm,
    /// kubectl, one agent per pod
    Kubernetes,
}

/// Options that describe a fleet.
#[derive(Debug, Default, Args)]
pub(crate) struct FleetOptions {
    /// How to launch the agents [default: ssh]
    #[arg(long, value_name = "ENGINE", help_heading = FLEET_HEADING, hide_short_help = true)]
    pub(crate) engine: Option<Engine>,
    /// Run on these hosts over SSH, such as a,b,user@c:2222
    ///
    /// Ranges such as `node[01-04,07]` are expanded as in Slurm. Use @FILE to read the hosts from a file, one per line.
    #[arg(long, value_name = "HOSTS")]
    pub(crate) hosts: Option<String>,
    /// Restrict the nodes to a UDP port range, such as 40000-50000 [default: any]
    #[arg(
        long,
        value_name = "FIRST-LAST",
        help_heading = FLEET_HEADING,
        hide_short_help = true,
        value_parser = port_range
    )]
    pub(crate) ports: Option<PortRange>,
    /// Interface (eth1) or subnet (10.0.0.0/8) for gossip traffic [default: the interface that routes to the
    /// coordinator]
    #[arg(long, value_name = "NAME|SUBNET", help_heading = FLEET_HEADING, hide_short_help = true)]
    pub(crate) interface: Option<Interface>,
    /// Number of agents [default: one per host]
    #[arg(
        long,
        value_name = "A",
        help_heading = FLEET_HEADING,
        hide_short_help = true,
        value_parser = option_values::count_up_to(MAX_AGENTS)
    )]
    pub(crate) agents: Option<usize>,
    /// How long to wait for the agents to start [default: 10m]
    #[arg(
        long,
        value_name = "TIME",
        help_heading = FLEET_HEADING,
        hide_short_help = true,
        value_parser = option_values::time
    )]
    pub(crate) wait: Option<Duration>,
    /// Path to rumormill on the remote hosts
    ///
    /// By default it is looked up in PATH. Over SSH, this binary is copied to hosts that don't have the same
    /// build.
    #[arg(long, value_name = "PATH", help_heading = FLEET_HEADING, hide_short_help = true)]
    pub(crate) agent_program: Option<String>,
    /// SSH configuration file
    #[arg(long, value_name = "FILE", help_heading = FLEET_HEADING, hide_short_help = true)]
    pub(crate) ssh_config: Option<PathBuf>,
    /// Extra option to pass to srun (repeatable)
    #[arg(
        long,
        value_name = "OPTION",
        help_heading = FLEET_HEADING,
        hide_short_help = true,
        action = ArgAction::Append,
        allow_hyphen_values = true
    )]
    pub(crate) srun: Vec<String>,
    /// Kubernetes namespace [default: from the kubectl context]
    #[arg(long, value_name = "NAME", help_heading = FLEET_HEADING, hide_short_help = true)]
    pub(crate) namespace: Option<String>,
    /// Partial pod manifest (YAML or JSON) to merge into every pod, for example to add tolerations, a node
    /// selector or a pull secret
    #[arg(long, value_name = "FILE", help_heading = FLEET_HEADING, hide_short_help = true)]
    pub(crate) pod_template: Option<PathBuf>,
    /// Container image [default: rumormill:VERSION]
    #[arg(long, value_name = "IMAGE", help_heading = FLEET_HEADING, hide_short_help = true)]
    pub(crate) image: Option<String>,
    /// CPU cores per pod [default: 2]
    #[arg(long, value_name = "CORES", help_heading = FLEET_HEADING, hide_short_help = true)]
    pub(crate) pod_cpu: Option<String>,
    /// Memory per pod [default: 2Gi]
    #[arg(long, value_name = "MEMORY", help_heading = FLEET_HEADING, hide_short_help = true)]
    pub(crate) pod_memory: Option<String>,
}

impl FleetOptions {
    /// Whether the options make `fleet` the default backend.
    pub(crate) const fn implies_backend(&self) -> bool {
        self.hosts.is_some() || self.engine.is_some()
    }

    /// Returns the name of the first fleet option that was passed.
    pub(crate) const fn first_given(&self) -> Option<&'static str> {
        match self {
            Self { engine: Some(_), .. } => Some("--engine"),
            Self { hosts: Some(_), .. } => Some("--hosts"),
            Self { ports: Some(_), .. } => Some("--ports"),
            Self { interface: Some(_), .. } => Some("--interface"),
            Self { namespace: Some(_), .. } => Some("--namespace"),
            Self { pod_template: Some(_), .. } => Some("--pod-template"),
            Self { agents: Some(_), .. } => Some("--agents"),
            Self { wait: Some(_), .. } => Some("--wait"),
            Self { agent_program: Some(_), .. } => Some("--agent-program"),
            Self { ssh_config: Some(_), .. } => Some("--ssh-config"),
            Self { srun, .. } if !srun.is_empty() => Some("--srun"),
            Self { image: Some(_), .. } => Some("--image"),
            Self { pod_cpu: Some(_), .. } => Some("--pod-cpu"),
            Self { pod_memory: Some(_), .. } => Some("--pod-memory"),
            _ => None,
        }
    }

    /// Returns an error if an option belongs to another engine.
    fn reject_other_engine_options(&self, engine: Engine) -> Result<(), Error> {
        for (given, option, owner, name) in [
            (self.hosts.is_some(), "--hosts", Engine::Ssh, "ssh"),
            (self.ssh_config.is_some(), "--ssh-config", Engine::Ssh, "ssh"),
            (!self.srun.is_empty(), "--srun", Engine::Slurm, "slurm"),
            (self.namespace.is_some(), "--namespace", Engine::Kubernetes, "kubernetes"),
            (self.pod_template.is_some(), "--pod-template", Engine::Kubernetes, "kubernetes"),
            (self.image.is_some(), "--image", Engine::Kubernetes, "kubernetes"),
            (self.pod_cpu.is_some(), "--pod-cpu", Engine::Kubernetes, "kubernetes"),
            (self.pod_memory.is_some(), "--pod-memory", Engine::Kubernetes, "kubernetes"),
        ] {
            if given && owner != engine {
                return Err(Error::input(format!("`{option}` doesn't apply to this engine"))
                    .hint(format!("use `--engine {name}`, or remove `{option}`")));
            }
        }
        Ok(())
    }

    /// Builds the fleet backend. With `force`, agents ignore their capacity estimates.
    pub(crate) fn fleet(&self, scenario: &str, force: bool) -> Result<Fleet, Error> {
        let engine = self.engine.unwrap_or(Engine::Ssh);
        self.reject_other_engine_options(engine)?;

        let wait = self.wait.unwrap_or(DEFAULT_WAIT);
        let launcher = match engine {
            Engine::Ssh => Launcher::Ssh { hosts: self.ssh_hosts()?, config: self.ssh_config.clone() },
            Engine::Slurm => Launcher::Slurm { agents: self.agents()?, options: self.srun.clone() },
            Engine::Kubernetes => Launcher::Kubernetes(Box::new(Pods {
                name: format!("rumormill-{}", label(scenario)),
                agents: self.agents()?,
                namespace: self.namespace.clone(),
                image: self.image.clone(),
                cpu: self.pod_cpu.clone(),
                memory: self.pod_memory.clone(),
                template: self.pod_template.as_deref().map(pod_template).transpose()?.unwrap_or_default(),
                start_seconds: wait.as_secs(),
            })),
        };

        Ok(Fleet {
            launcher,
            program: self.agent_program.clone(),
            host: HostOptions {
                ports: self.ports,
                interface: self.interface.clone(),
                force,
                ..HostOptions::default()
            },
            wait,
            version: VERSION,
            log: output::print_note,
            log_filter: log::active_filter(),
        })
    }

    fn agents(&self) -> Result<usize, Error> {
        self.agents.ok_or_else(|| {
            Error::input("this engine requires `--agents`")
                .hint("pass the number of agents to launch, such as `--agents 4`")
        })
    }

    fn ssh_hosts(&self) -> Result<Vec<String>, Error> {
        let hosts = self.hosts.as_deref().map(hosts).transpose()?.unwrap_or_default();
        if hosts.is_empty() {
            return Err(
                Error::input("no hosts to run on").hint("pass `--hosts a,b,c`, or choose another `--engine`")
            );
        }

        match self.agents.filter(|agents| *agents != hosts.len()) {
            Some(agents) => {
                let count = hosts.len();
                Err(Error::input(format!("`--agents {agents}` doesn't match the number of hosts ({count})"))
                    .hint("remove `--agents`, because SSH launches one agent per host"))
            }
            None => Ok(hosts),
        }
    }
}

fn port_range(text: &str) -> Result<PortRange, &'static str> {
    const HINT: &str = "expected an ascending range of ports from 1 to 65535, such as `40000-50000`";
    let (first, last) = text.split_once(['-', ':']).ok_or(HINT)?;
    let range =
        PortRange { first: first.trim().parse().or(Err(HINT))?, last: last.trim().parse().or(Err(HINT))? };
    (1..=range.last).contains(&range.first).then_some(range).ok_or(HINT)
}

fn pod_template(file: &Path) -> Result<PodTemplate, Error> {
    let template = read_text(file).and_then(|text| text.parse());
    template.map_err(|why| why.context(format!("--pod-template {}", file.display())))
}

/// Converts a scenario name to the lowercase letters, digits and dashes allowed in a pod name.
fn label(name: &str) -> String {
    let name: String = name.to_ascii_lowercase().chars().take(MAX_LABEL_CHARS).collect();
    name.replace(|character: char| !character.is_ascii_alphanumeric(), "-").trim_matches('-').to_owned()
}

/// Parses `--hosts`, which is a comma-separated list or `@FILE`.
fn hosts(text: &str) -> Result<Vec<String>, Error> {
    let list = match text.strip_prefix('@') {
        Some(file) => read_text(Path::new(file)).map_err(|why| {
            why.context(format!("--hosts @{file}"))
                .hint("`--hosts @FILE` expects a file with one host per line")
        })?,
        None => text.to_owned(),
    };
    host_list::parse(&list, MAX_AGENTS)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn hosts_come_from_a_list_or_a_file() {
        assert_eq!(hosts("a, user@b,"), Ok(vec!["a".into(), "user@b".into()]));
        let dir = tempfile::tempdir().expect("a temporary directory");
        let file = dir.path().join("hosts");
        fs::write(&file, "# ours\nc\n\n  d \n").expect("writable");
        assert_eq!(hosts(&format!("@{}", file.display())), Ok(vec!["c".into(), "d".into()]));
        for wrong in ["a,-oProxyCommand=x", "a b", "@/nowhere/at/all"] {
            assert!(hosts(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn ssh_starts_one_agent_on_each_host() {
        let ssh_options = |agents, hosts: &str| FleetOptions {
            engine: Some(Engine::Ssh),
            hosts: Some(hosts.to_owned()),
            agents,
            ..FleetOptions::default()
        };
        assert_eq!(ssh_options(None, "a,b").fleet("x", false).map(|fleet| fleet.launcher.agents()), Ok(2));
        assert!(ssh_options(Some(3), "a,b").fleet("x", false).is_err());
        assert!(FleetOptions::default().fleet("x", false).is_err(), "SSH requires hosts");
        assert_eq!(label("Crash under_loss!"), "crash-under-loss");
    }
}
