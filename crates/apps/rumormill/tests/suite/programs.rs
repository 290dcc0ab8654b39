//! Programs as nodes: ping and iperf3 check the modeled network, Serf runs as a cluster, and SIGKILL leaves
//! no processes. The tests need root or user namespaces, and the packages serf, iperf3 and iputils-ping.
//! `.ci/run` installs them and runs the tests.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::Path,
    process::Stdio,
    thread,
    time::{Duration, Instant},
};

use rumormill_results::{Run, metric};
use rumormill_scenario::BackendKind;
use rustix::process::Signal;

use crate::{
    common::Warnings,
    measured::Measured,
    process::{ChildGuard, clean_command},
    support::{binary, result, run_directory},
};

/// Runs a scenario in a directory and returns its variant.
fn measure(dir: &Path, options: &str) -> Run {
    let mut command = clean_command(binary());
    command.args(["run", "--quiet", "--overwrite", "--out"]).arg(dir).args(options.split_whitespace());
    let output = command.output().expect("the binary runs");
    // Also accept exit code 3, which a run returns if the test machine is overloaded.
    let is_measured = matches!(output.status.code(), Some(0 | 3));
    assert!(is_measured, "{}", String::from_utf8_lossy(&output.stderr));
    result(dir)
}

/// Sets one condition at a time, so that a tool can measure it separately.
#[test]
#[ignore = "requires privileges and extra packages; run by .ci/run"]
fn ping_and_iperf_confirm_the_modeled_network() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let recipe = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs/tools.toml");

    // The result lines of ping (minimum, mean, maximum and deviation in ms) and of iperf3 (datagrams, lost
    // datagrams, received bits per second).
    let measure = |condition: &str| {
        let options = format!("--preset idle --program {recipe} --nodes 2 --seconds 1 --set {condition}");
        measure(dir.path(), &options);
        let log = fs::read_to_string(run_directory(dir.path()).join("logs/tools/n1.log"))
            .expect("the log is saved");
        let numbers = |line: &str| {
            line.split([' ', '/']).filter_map(|word| word.parse().ok()).skip(1).collect::<Vec<f64>>()
        };
        ["ping", "iperf3"]
            .map(|tool| log.lines().filter(|line| line.contains(tool)).map(numbers).collect::<Vec<_>>())
    };

    let matrix = dir.path().join("latencies.csv");
    fs::write(&matrix, "ms round trip,frankfurt,tokyo\nfrankfurt,,238.3\n")
        .expect("the directory is writable");
    let [ping, _] = measure(&format!("network.matrix={}", matrix.display()));
    assert!((238.3..239.3).contains(&ping[0][0]), "the round trip of the table: {ping:?}");

    // Four standard deviations for 10,000 packets at 2% loss.
    let [_, iperf] = measure("network.loss=0.02");
    assert_eq!(iperf[0][0], 10_000.0, "{iperf:?}");
    assert!((144.0..=256.0).contains(&iperf[0][1]), "{iperf:?}");

    let [_, iperf] = measure("network.rate=10mbit");
    assert!((9.5e6..10.5e6).contains(&iperf[1][2]), "{iperf:?}");
}

#[test]
#[ignore = "requires privileges and extra packages; run by .ci/run"]
fn serf_reports_a_crash_and_a_write_at_each_live_node() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    // Without `steady_after`, the run does not wait for a minute, but its result warns.
    let recipe = include_str!("../../../../backends/programs/recipes/serf.toml")
        .replace("steady_after", "# steady_after");
    let file = dir.path().join("serf.toml");
    fs::write(&file, recipe).expect("the directory is writable");

    let options = format!(
        "--preset crash --program {} --nodes 10 --seconds 10 --set workload.writes_per_second=1 \
         --set workload.write_bytes=200",
        file.display()
    );
    let serf = measure(dir.path(), &options);
    assert!(serf.warns("recipe-without-steady-after"), "{:?}", serf.verdict);
    assert_eq!(serf.conditions.backend, BackendKind::Programs);
    assert_eq!(serf.labels.protocol, "serf");
    assert_eq!(serf.details.booted_nodes, 10, "{serf:#?}");

    assert_eq!([serf.number(metric::FAILURES), serf.number(metric::UNDETECTED)], [1.0, 0.0], "{serf:#?}");
    assert_eq!(serf.samples(metric::DETECTION_PER_OBSERVER).observed, 9);

    assert!(serf.number(metric::WRITES) > 0.0, "{serf:#?}");
    assert_eq!(serf.number(metric::UNDELIVERED), 0.0, "{serf:#?}");

    let ratio = serf.details.transport.submitted_wire_bytes as f64 / serf.number(metric::KERNEL_TOTAL);
    assert!((0.99..1.01).contains(&ratio), "{serf:#?}");
}

/// memberlist logs a suspicion before it checks whether the suspect has already refuted.
#[test]
#[ignore = "requires privileges and extra packages; run by .ci/run"]
fn a_suspicion_that_the_program_ignores_delays_no_recovery() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let recipe = dir.path().join("ignorant.toml");
    // A node that was paused suspects the others, but no node refutes or is declared dead.
    let text = r"
        ready = 'ready'
        events = { alive = 'alive (\S+)', suspect = 'suspect (\S+)', refute = 'refuted', dead = 'dead (\S+)' }
        start = '''
        echo ready; for n in 0 1 2; do echo alive n$n; done
        last=$(date +%s%3N)
        while sleep 0.1; do
            now=$(date +%s%3N)
            if [ $((now - last)) -gt 500 ]; then echo suspect n0; echo suspect n1; fi
            last=$now
        done
        '''
    ";
    fs::write(&recipe, text).expect("the directory is writable");

    let options = format!(
        "--preset idle --program {} --nodes 3 --seconds 3 --set phases.warm_up=1s \
         --set phases.cool_down=2s --set fault=[{{at=\"0.5s\",for=\"1s\",kind=\"pause\",nodes=1}}]",
        recipe.display()
    );

    let result = measure(dir.path(), &options);
    assert_eq!(result.number(metric::FALSE_SUSPICIONS), 0.0);
    assert_eq!(result.details.membership.suspect_entries, 0, "{:#?}", result.details.membership);
    assert_eq!(result.details.faults[0].healed_us, Some(0), "{:#?}", result.details.faults);
}

#[test]
#[ignore = "requires privileges and extra packages; run by .ci/run"]
fn a_check_ends_with_the_first_step_that_fails_and_shows_the_log() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let recipe = dir.path().join("lonely.toml");
    // Each node logs its own writes, but the nodes never connect.
    let text = r#"
        start = "echo ready >log; exec tail -n +1 -f log"
        ready = 'ready'
        write = "echo value {value} >>log"
        events = { value = 'value (\w+)', dead = 'dead (.*)' }
    "#;
    fs::write(&recipe, text).expect("the directory is writable");

    let output =
        clean_command(binary()).args(["check", "--program"]).arg(&recipe).output().expect("the binary runs");
    let printed = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{printed}");
    for part in ["30 s", "events.value", "steady_after", "fixed_detector"] {
        assert!(printed.contains(part), "{part} not found in {printed}");
    }
    let is_failed_step = |line: &str| ["n0", "events.value", "n2"].iter().all(|part| line.contains(part));
    assert!(printed.lines().any(is_failed_step), "{printed}");

    let found = String::from_utf8_lossy(&output.stdout);
    assert!(found.contains("events.value    1 "), "{found}");
    assert!(!found.contains("events.dead"), "it was not tried");
}

/// Ctrl-C must work while nodes wait for their turn.
#[test]
#[ignore = "requires privileges and extra packages; run by .ci/run"]
fn an_interrupted_boot_ends() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mark = format!("{}.25", 1_000_000 + std::process::id());
    let recipe = dir.path().join("silent.toml");
    fs::write(&recipe, format!("start = \"exec sleep {mark}\"\nready = 'never'\n")).expect("it is writable");

    let mut command = clean_command(binary());
    command.args(["run", "--preset", "idle", "--nodes", "200", "--program"]).arg(&recipe);
    let mut run = ChildGuard::spawn(command.arg("--out").arg(dir.path().join("out")));
    while count(&mark) == 0 {
        assert!(run.try_wait().expect("a child process").is_none(), "it ended before the boot");
        thread::sleep(Duration::from_millis(10));
    }

    run.signal(Signal::INT);
    // Without the interruption, the boot would last for 5 minutes.
    let interrupted = Instant::now();
    run.wait().expect("a child process");
    assert!(interrupted.elapsed() < Duration::from_secs(120));
    assert_eq!(count(&mark), 0);
}

/// Counts the processes whose command line contains `text`.
fn count(text: &str) -> usize {
    let processes = fs::read_dir("/proc").expect("/proc is mounted").flatten();
    let lines = processes.filter_map(|process| fs::read(process.path().join("cmdline")).ok());
    lines.filter(|line| String::from_utf8_lossy(line).contains(text)).count()
}

#[test]
#[ignore = "requires privileges and extra packages; run by .ci/run"]
fn a_killed_run_leaves_no_processes_and_the_next_one_removes_its_files() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    let temporary = dir.join("tmp");
    fs::create_dir(&temporary).expect("writable");
    // A unique duration, to find these processes.
    let mark = format!("{}.5", 1_000_000 + std::process::id());
    let text =
        format!("start = \"sh -c 'echo ready; setsid sleep {mark} & sleep {mark}'\"\nready = 'ready'\n");
    fs::write(dir.join("sleeper.toml"), text).expect("writable");

    let begin = |out: &str| {
        let options = "run --preset idle --program sleeper.toml --nodes 5 --seconds 1 --quiet --out";
        let mut command = clean_command(binary());
        command.current_dir(dir).env("TMPDIR", &temporary).args(options.split(' ')).arg(out);
        ChildGuard::spawn(command.stdout(Stdio::null()).stderr(Stdio::null()))
    };
    let wait = |is_done: &dyn Fn(usize) -> bool| {
        let started_at = Instant::now();
        while !is_done(count(&mark)) {
            assert!(started_at.elapsed() < Duration::from_secs(60), "{} processes", count(&mark));
            thread::sleep(Duration::from_millis(10));
        }
    };

    let mut killed = begin("killed");
    wait(&|processes| processes >= 10);
    killed.kill().expect("it runs");
    killed.wait().expect("it was killed");
    wait(&|processes| processes == 0);
    let left = || fs::read_dir(&temporary).expect("the path exists").count();
    assert_eq!(left(), 1, "a killed run cannot remove its files");

    begin("ended").wait().expect("the process was spawned");
    assert_eq!((count(&mark), left()), (0, 0), "the run has ended");
}

#[test]
#[ignore = "requires privileges and extra packages; run by .ci/run"]
fn standalone_nodes_send_as_much_as_simulated_ones() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let options =
        "--sync full --nodes 4 --duration 6s --runs 1 --values random --set phases.crash_round=false";
    let [real, simulated] = ["--program rumormill-node", "--on sim"]
        .map(|nodes| measure(dir.path(), &format!("{options} {nodes}")));

    assert!(
        (0.85..1.15).contains(&(real.number(metric::BANDWIDTH) / simulated.number(metric::BANDWIDTH))),
        "{real:?}"
    );
    assert!(real.number(metric::WRITES) > 0.0 && real.number(metric::UNDELIVERED) == 0.0, "{real:?}");
    assert!(
        real.number(metric::CPU_PER_NODE) > 0.0 && real.number(metric::MEMORY_PER_NODE) > 1e6,
        "{real:?}"
    );
}

#[test]
#[ignore = "requires privileges and extra packages; run by .ci/run"]
fn cassandra_starts_only_on_a_supported_java() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let home = dir.path().join("java home");
    let java = home.join("bin/java");
    fs::create_dir_all(home.join("bin")).expect("writable");
    fs::write(dir.path().join("cassandra-all-5.0.9.jar"), "").expect("writable");

    for (version, is_supported) in [("25.0.3", false), ("1.8.0_411", false), ("11.0.30", true), ("17", true)]
    {
        let script = format!(
            "#!/bin/sh\n[ \"$1\" = -version ] || {{ echo fake node started; exit 1; }}\n\
             echo 'Picked up JAVA_TOOL_OPTIONS: -Dversion=\"17.0\"' >&2\n\
             echo 'openjdk version \"{version}\"' >&2\n"
        );
        fs::write(&java, script).expect("writable");
        fs::set_permissions(&java, fs::Permissions::from_mode(0o755)).expect("the file exists");

        for subcommand in ["run --preset crash --nodes 3", "check"] {
            let mut command = clean_command(binary());
            command.args(subcommand.split(' ')).args(["--program", "cassandra"]).current_dir(dir.path());
            command.env("JAVA_HOME", &home).env("CASSANDRA_JARS", dir.path()).env("TMPDIR", dir.path());
            let output = command.output().expect("the binary runs");
            let printed = String::from_utf8_lossy(&output.stderr);
            assert_eq!(printed.contains("fake node started"), is_supported, "{printed}");
            if !is_supported {
                assert_eq!(output.status.code(), Some(2), "{printed}");
                assert!(
                    [version, "11 or 17", "JAVA_HOME"].iter().all(|part| printed.contains(part)),
                    "{printed}"
                );
            }
        }
    }
}
