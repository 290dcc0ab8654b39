//! Multi-process clusters: parity with a single process, and agent failures.

use std::{
    env,
    fs::{self, Permissions},
    io::{BufRead, BufReader},
    net::{Ipv6Addr, UdpSocket},
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Command, Output, Stdio},
    sync::mpsc::{self, Receiver},
    thread,
    time::{Duration, Instant},
};

use rumormill_results::{AgentResult, Run, VerdictStatus, metric};
use rumormill_scenario::{BackendKind, FaultKind};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::{
    common::{Json, Warnings},
    measured::Measured,
    process::{ChildGuard, clean_command, is_running, parse_pid},
    support::{self, assert_errors, binary, report_skipped},
};

/// Timeout for the next line of output, generous because the machine may be busy.
const TIMEOUT: Duration = Duration::from_secs(60);

const SHORT: [&str; 9] = [
    "--nodes",
    "6",
    "--set=phases.warm_up=500ms",
    "--set=phases.cool_down=15s",
    "--set=node.protocol_period=500ms",
    "--set=node.probe_timeout=200ms",
    "--out",
    "result",
    "--overwrite",
];

/// Options for a run that outlasts the test.
const LONG: [&str; 3] = ["--seconds", "60", "-v"];

/// A fake `ssh [OPTIONS] -- HOST COMMAND` that runs the agent locally. It writes the agent's PID to the file
/// HOST and prints a login banner.
const SSH: &str = "#!/bin/sh
while [ \"$1\" != -- ]; do shift; done
echo $$ > \"$2\"
echo Welcome to \"$2\"
export SSH_CONNECTION=\"$ADDRESS 1 $ADDRESS 22\"
exec sh -c \"exec $3\"
";

fn command(dir: &Path, arguments: &[&str]) -> Command {
    let mut command = clean_command(binary());
    command.current_dir(dir).args(arguments);
    command
}

fn result(dir: &Path) -> Run {
    support::result(&dir.join("result"))
}

fn agents(run: &Run) -> &[AgentResult] {
    &run.details.fleet.as_ref().expect("a run with agents").agents
}

/// Checks the exit code. The result can be valid or saturated, because the machine may be busy.
fn assert_measured(output: &Output, result: &Run) {
    let code = if result.verdict.status == VerdictStatus::Valid { 0 } else { 3 };
    assert_eq!(output.status.code(), Some(code), "{}", String::from_utf8_lossy(&output.stderr));
    assert_ne!(result.verdict.status, VerdictStatus::Invalid, "{:?}", result.verdict);
}

#[test]
fn two_processes_run_one_cluster_with_faults() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    fs::write(
        dir.path().join("s.toml"),
        "name = \"s\"\n[workload]\nwrites_per_second = 10.0\n[phases]\nmeasure = \"4s\"\n\
         [[fault]]\nat = \"500ms\"\nkind = \"restart\"\nnodes = [1]\nfor = \"1s\"\n\
         [[fault]]\nat = \"1s\"\nkind = \"crash\"\nnodes = [4]\n\
         [[fault]]\nat = \"2s\"\nkind = \"partition\"\nnodes = [2, 3]\nfor = \"300ms\"\n",
    )
    .expect("writable");

    let output = command(dir.path(), &["run", "s.toml", "--processes", "2", "--quiet"]).args(SHORT).output();
    let output = output.expect("the binary runs");
    let result = result(dir.path());
    assert_measured(&output, &result);
    assert_eq!(String::from_utf8_lossy(&output.stderr), "");
    assert_eq!(result.conditions.backend, BackendKind::Local);

    let variant = &result;
    assert_eq!(variant.conditions.nodes, 6);
    assert_eq!(variant.count(metric::FAILURES), 1);
    assert_eq!(variant.number(metric::UNDETECTED), 0.0);
    assert_eq!(
        variant.samples(metric::DETECTION_PER_OBSERVER).observed,
        4,
        "every node that stayed up detects the crash"
    );
    assert!(variant.count(metric::WRITES) > 10);
    assert_eq!(variant.number(metric::UNDELIVERED), 0.0);
    let kinds: Vec<_> = variant.details.faults.iter().map(|fault| fault.kind).collect();
    assert_eq!(kinds, [FaultKind::Restart, FaultKind::Crash, FaultKind::Partition]);

    let agents = agents(variant);
    let sum: u64 = agents.iter().map(|agent| agent.wire_bytes).sum();
    assert_eq!(variant.count(metric::BANDWIDTH_TOTAL), sum);
    assert!(agents.iter().all(|agent| agent.nodes == 3 && !agent.lost));

    let scenario = fs::read_to_string(dir.path().join("result/scenario.toml")).expect("it is saved");
    let header = scenario.lines().next().unwrap_or_default();
    assert!(header.contains("--on local --processes 2"), "{scenario}");
}

/// A run with agents on the fake hosts `a` and `b`. It is killed when dropped.
struct Coordinator {
    process: ChildGuard,
    /// Its output on standard error.
    lines: Receiver<String>,
    dir: TempDir,
}

impl Coordinator {
    fn begin(address: &str, options: &[&str]) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let ssh = dir.path().join("ssh");
        fs::write(&ssh, SSH).expect("writable");
        fs::set_permissions(&ssh, Permissions::from_mode(0o755)).expect("we own the path");
        let path = format!("{}:{}", dir.path().display(), env::var("PATH").unwrap_or_default());

        let program = binary();
        let arguments =
            ["run", "--preset", "idle", "--on", "fleet", "--hosts", "a,b", "--agent-program", program];
        let mut command = command(dir.path(), &arguments);
        command.args(SHORT).args(options).env("PATH", path).env("ADDRESS", address);
        let mut process = ChildGuard::spawn(command.stdout(Stdio::null()).stderr(Stdio::piped()));

        let (sender, lines) = mpsc::channel();
        let printed = BufReader::new(process.stderr.take().expect("stderr is piped"));
        thread::spawn(move || printed.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
        Self { process, lines, dir }
    }

    /// The process ID of the agent on this host.
    fn agent(&self, host: &str) -> Pid {
        parse_pid(&fs::read_to_string(self.dir.path().join(host)).expect("it was started"))
    }

    /// Waits for a line that contains this text.
    fn wait_for(&self, text: &str) {
        while !self
            .lines
            .recv_timeout(TIMEOUT)
            .unwrap_or_else(|_| panic!("no line contains {text}"))
            .contains(text)
        {}
    }

    /// Waits until the run and both agents have ended.
    fn end(&mut self) -> (Option<i32>, String) {
        let started_at = Instant::now();
        loop {
            assert!(started_at.elapsed() < TIMEOUT, "a process has not ended");
            thread::sleep(Duration::from_millis(20));
            let status = self.process.try_wait().expect("the process was spawned");
            if let Some(status) = status
                && !["a", "b"].iter().any(|host| is_running(self.agent(host)))
            {
                return (status.code(), self.lines.iter().collect::<Vec<_>>().join("\n"));
            }
        }
    }
}

#[test]
fn agents_work_over_ipv6() {
    if UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)).is_err() {
        report_skipped("there is no IPv6 here");
        return;
    }

    let mut coordinator = Coordinator::begin("::1", &["--seconds", "3", "--set", "network.ip=6"]);
    let (code, printed) = coordinator.end();
    assert!(matches!(code, Some(0 | 3)), "{printed}");
    assert!(printed.contains("a: Welcome to a"), "host output is relayed: {printed}");

    let result = result(coordinator.dir.path());
    assert_ne!(result.verdict.status, VerdictStatus::Invalid, "{:?}", result.verdict);
    let variant = &result;
    assert_eq!(variant.details.booted_nodes, 6);
    let agents = agents(variant);
    assert!(agents.iter().all(|agent| agent.address == "::1" && agent.nodes == 3));
}

#[test]
fn the_coordinator_forwards_the_log_of_each_agent() {
    let mut coordinator = Coordinator::begin("127.0.0.1", &["--duration", "1s", "-v"]);
    let (_, log) = coordinator.end();
    for host in ["note: a: ", "note: b: "] {
        assert!(
            log.lines().any(|line| line.starts_with(host) && line.contains("rumormill_fleet::agent")),
            "{log}"
        );
    }
}

#[test]
fn agents_exit_when_the_coordinator_is_killed() {
    let mut coordinator = Coordinator::begin("127.0.0.1", &LONG);
    coordinator.wait_for("phase=boot");
    coordinator.process.signal(Signal::KILL);
    let (code, _) = coordinator.end();
    assert_eq!(code, None);
}

#[test]
#[ignore = "slow: starts five fleets"]
fn a_killed_agent_leaves_a_result_that_names_its_host() {
    let kill_in = |phase| {
        // The late crash keeps the cool-down busy.
        let options = ["-v", "--seconds", "3", "--set=fault=[{at='2900ms',kind='crash',nodes=1}]"];
        let mut coordinator = Coordinator::begin("127.0.0.1", &options);
        coordinator.wait_for(phase);
        kill_process(coordinator.agent("b"), Signal::KILL).expect("the agent runs");
        let (code, printed) = coordinator.end();
        assert_eq!(code, Some(3), "{printed}");

        let result = result(coordinator.dir.path());
        assert!(result.warns("lost-host"), "{:?}", result.verdict);
        let agents = agents(&result);
        assert!(!agents[0].lost, "{agents:?}");
        assert!(agents[1].lost_at_us.is_some(), "{agents:?}");
    };

    thread::scope(|scope| {
        for phase in ["phase=boot", "phase=settle", "phase=warm-up", "phase=measure", "phase=cool-down"] {
            scope.spawn(move || kill_in(phase));
        }
    });
}

/// Runs rumormill with `tool` replaced by a shell script, and returns the error that it must fail with.
fn failure_with(tool: &str, script: &str, options: &str) -> String {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let line = format!(
        "printf '#!/bin/sh\\n%s' \"$1\" >{tool}; chmod +x {tool}; PATH=$PWD:$PATH exec \"$0\" run -n 6 \
         {options}"
    );
    let output = clean_command("sh")
        .args(["-c", &line, binary(), script])
        .current_dir(dir.path())
        .output()
        .expect("`sh` is installed");

    let printed = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(5), "{printed}");
    printed.lines().skip_while(|line| !line.starts_with("error: ")).collect::<Vec<_>>().join("\n")
}

#[test]
fn a_login_is_retried_until_it_is_denied_and_one_message_names_all_hosts() {
    let ssh = "while [ $1 != -- ]; do shift; done; echo >>$2; [ $(wc -l <$2) = 2 ] && echo Permission \
        denied >&2; exit 255";
    let message = failure_with("ssh", ssh, "--hosts a,b,c --agent-program none");
    for part in ["3 of 3", "a, b, c", "Permission denied"] {
        assert!(message.contains(part), "{part} not found in {message}");
    }
}

#[test]
fn hanging_kubectl_times_out() {
    let message = failure_with(
        "kubectl",
        "[ $1 = delete ] || exec sleep 600",
        "--engine kubernetes --agents 2 --wait 3s",
    );
    assert!(message.contains("3 s"), "{message}");
}

/// `.ci/run kubernetes` has a real API server validate the same output.
#[test]
fn a_dry_run_prints_each_pod() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let arguments = "run --preset idle --on fleet --engine kubernetes --agents 4 --pod-cpu 500m --dry-run -v";
    let output =
        command(dir.path(), &arguments.split(' ').collect::<Vec<_>>()).output().expect("the binary runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let text = String::from_utf8(output.stdout).expect("text");
    assert_eq!(
        text.lines().filter(|line| line.starts_with("kubectl run rumormill-idle-")).count(),
        4,
        "{text}"
    );

    let (_, pod) = text.lines().find_map(|line| line.split_once("--overrides=")).expect("the last option");
    let pod = Json::parse(pod.trim_matches('\''));
    assert_eq!(pod["spec"]["containers"][0]["resources"]["limits"]["cpu"], "500m");
    assert_eq!(fs::read_dir(dir.path()).expect("the path exists").count(), 0, "nothing is written");
}

#[test]
fn invalid_fleet_options_are_rejected() {
    assert_errors(
        "fleet",
        &[
            ("run --preset idle --on sim --engine ssh", "--engine"),
            ("run --preset idle --ports 40000-50000", "--ports"),
            ("run --nodes 20 --hosts a,b --ports 40000-40011", "13"),
            ("run --hosts a,b --ports 50000-40000", "40000-50000"),
            ("run --hosts a,b --interface 10.0.0.0/40", "eth1"),
            ("run --hosts a,b --namespace lab", "--engine kubernetes"),
            ("run --engine kubernetes --agents 2 --pod-template none.yaml", "none.yaml"),
            ("run --preset idle --on fleet", "--hosts"),
            ("run --preset idle --on fleet --engine ssh", "--hosts"),
            ("run --preset idle --on fleet --engine kubernetes", "--agents"),
            ("run --preset idle --on fleet --hosts a,b --agents 3", "--agents 3"),
            ("run --preset idle --on sim --processes 2", "--on local"),
            ("run --preset idle --nodes 2 --processes 3", "cluster.nodes"),
            ("compare --on fleet", "--hosts"),
            ("load --engine slurm", "--agents"),
        ],
    );
}

/// The limits come from the hosts guide. They aren't in a snapshot, because a CPU quota lowers them.
#[test]
fn a_run_that_the_coordinator_cannot_record_is_refused() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dry_run = |options| support::output(dir.path(), &format!("run --hosts h[1-100] --dry-run {options}"));

    for (options, reason) in [
        ("--nodes 10k --rate 2k", "the coordinator can record at most"),
        // The deliveries alone would leave room for 120 writes/s.
        ("--nodes 100k --rate 90 --sync delta-tree", "the coordinator can record at most"),
        // The same rate fits with `delta-tree`, whose deliveries arrive in large batches.
        ("--nodes 10k --rate 400 --sync delta", "the coordinator can record at most"),
        ("--nodes 260k --preset idle", "even idle ones"),
    ] {
        let output = dry_run(options);
        let errors = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{options}");
        assert!(errors.contains(reason), "{options}: {errors}");
    }

    for options in [
        "--nodes 10k --rate 10",
        "--nodes 10k --rate 400 --sync delta-tree",
        "--nodes 260k --preset idle --force",
    ] {
        assert!(dry_run(options).status.success(), "{options}");
    }
}

/// `RLIMIT_NPROC` counts all of a user's processes and doesn't apply to root, so root switches to an unused
/// UID.
#[test]
#[ignore = "requires prlimit and setpriv; run by .ci/run"]
fn too_few_threads_or_descriptors_cause_an_error_instead_of_a_panic() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    fs::set_permissions(dir.path(), Permissions::from_mode(0o777)).expect("we own the path");

    // That user may not have access to the build directory.
    assert!(
        clean_command("cp")
            .arg(binary())
            .arg(dir.path().join("rumormill"))
            .status()
            .expect("`cp` is installed")
            .success()
    );
    let user = if rustix::process::geteuid().is_root() {
        "setpriv --reuid 54321 --regid 54321 --clear-groups"
    } else {
        ""
    };

    for (limit, options, code, part) in [
        ("--nproc=3", "run --nodes 10", 5, "ulimit -u"),
        ("--nproc=3", "run --nodes 10 --processes 2", 5, "ulimit -u"),
        ("--nproc=2", "compare --nodes 10 --on sim --jobs 4", 5, "ulimit -u"),
        ("--nofile=100", "run --nodes 40 --processes 40", 2, "ulimit -n"),
    ] {
        let line = format!("exec {user} prlimit {limit} ./rumormill {options} --duration 1s --force --quiet");
        let output = clean_command("sh")
            .args(["-c", &line])
            .current_dir(dir.path())
            .output()
            .expect("`sh` is installed");
        let printed = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{options}: {printed}");
        assert!(printed.contains(part), "{options}: {printed}");
        assert!(!printed.contains("panicked"), "{options}: {printed}");
    }
}
