//! Invalid input prints an error with hints, exits with code 2 and leaves no files behind.

use std::{fs, path::Path, process::Output};

use crate::{
    process::clean_command,
    support::{assert_errors, assert_snapshot, binary, error_message},
};

fn rumormill(dir: &Path, arguments: &[&str]) -> Output {
    let mut command = clean_command(binary());
    command.current_dir(dir).args(arguments).output().expect("the binary runs")
}

/// All files and directories below a directory.
fn entries(path: &Path) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(path).expect("a directory") {
        let path = entry.expect("an entry").path();
        found.push(path.display().to_string());
        if path.is_dir() {
            found.extend(entries(&path));
        }
    }
    found.sort();
    found
}

/// Returns the error for these arguments, and checks that the command had no other effect.
fn rejection(dir: &Path, arguments: &[&str]) -> String {
    let before = entries(dir);
    let output = rumormill(dir, arguments);
    let message = error_message(&output);

    assert!(output.stdout.is_empty(), "{arguments:?}");
    assert_eq!(entries(dir), before, "{arguments:?}");
    message
}

fn assert_rejected(arguments: &[&str], parts: &[&str]) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let message = rejection(dir.path(), arguments);
    for part in parts {
        assert!(message.contains(part), "{arguments:?}: {part} not found in {message}");
    }
}

#[test]
fn hunt_rejects_non_empty_out_dir() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    fs::write(dir.path().join("notes"), "mine").expect("writable");
    let message = rejection(dir.path(), &["hunt", "--out", "."]);
    assert!(message.contains("--out"), "{message}");
    assert!(!message.contains("--overwrite"), "hunt has no such option: {message}");
}

#[test]
fn a_pod_template_is_read_as_yaml() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let run = ["run", "--engine", "kubernetes", "--agents", "2", "--pod-template", "pod.yaml"];
    for (text, part) in [("kind: Deployment", "Pod"), ("spec: [", "YAML")] {
        fs::write(dir.path().join("pod.yaml"), text).expect("writable");
        let message = rejection(dir.path(), &run);
        assert!(message.contains(part), "{message}");
    }
}

/// If the command ran, it would create a file, which `rejection` detects.
#[test]
fn scenario_files_cannot_run_shell_commands() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let command = "library.command = \"touch RAN\"";
    for (text, part) in [
        (format!("protocol = \"library\"\n{command}"), "--library"),
        (command.to_owned(), "--library"),
        ("protocol = \"library\"\n[[library]]\ncommand = \"touch RAN\"".to_owned(), "--library"),
        ("[matrix]\n\"library.command\" = [\"touch RAN\"]".to_owned(), "library"),
        (format!("[[group]]\nnodes = 2\n{command}"), "library"),
    ] {
        fs::write(dir.path().join("untrusted.toml"), format!("on = \"sim\"\n{text}")).expect("writable");
        for name in ["run", "hunt", "compare", "load"] {
            let message = rejection(dir.path(), &[name, "untrusted.toml"]);
            assert!(message.contains(part), "{name} {text}: {message}");
        }
    }

    assert_rejected(&["run", "--on", "sim", "--set", "library.command=touch RAN"], &["--library"]);
}

#[test]
fn a_scenario_cannot_choose_a_recipe() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    fs::write(dir.path().join("recipe.toml"), "version = 'touch RAN'\nstart = 'touch RAN'\nready = 'up'")
        .expect("writable");

    rejection(dir.path(), &["check", "recipe.toml"]);

    // `cassandra` names both a protocol and a built-in recipe.
    for text in [
        "protocol = 'serf.toml'",
        "protocol = 'cassandra'",
        "protocol = 'recipe.toml'",
        "matrix.protocol = ['./recipe.toml']",
    ] {
        fs::write(dir.path().join("untrusted.toml"), format!("on = 'programs'\n{text}")).expect("writable");
        for name in ["run", "compare", "load", "check"] {
            rejection(dir.path(), &[name, "untrusted.toml"]);
            assert!(!dir.path().join("RAN").exists(), "{name} {text}");
        }
        assert!(rejection(dir.path(), &["run", "untrusted.toml"]).contains("--program"), "{text}");
    }
}

/// Returns the error for these arguments under a `ulimit` option.
fn rejection_with_limit(limit: &str, arguments: &str) -> String {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let script = format!("ulimit {limit} && exec \"$0\" {arguments}");
    let output = clean_command("sh").current_dir(dir.path()).args(["-c", &script, binary()]).output();
    assert!(entries(dir.path()).is_empty(), "`{arguments}` created files");
    error_message(&output.expect("the shell runs"))
}

/// macOS doesn't enforce `ulimit -v`.
#[cfg(target_os = "linux")]
#[test]
fn the_memory_check_respects_the_address_space_limit() {
    // Simulated nodes need no file descriptors, whose limit would be reported first.
    let message = rejection_with_limit("-v 1000000", "run --on sim --nodes 50k --dry-run");
    assert!(message.contains("memory"), "{message}");
}

#[test]
fn invalid_numbers() {
    assert_errors(
        "numbers",
        &[
            ("compare --nodes -3", "cluster.nodes"),
            ("compare --nodes 0", "--nodes 0"),
            ("compare --nodes abc", "--nodes abc"),
            ("compare --nodes=", "--nodes"),
            ("compare --nodes", "--nodes"),
            ("compare --duration 0", "phases.measure"),
            ("compare --duration -1", "--duration"),
            ("compare --seconds NaN", "--duration"),
            ("run --preset idle --seed 1.5", "--seed 1.5"),
        ],
    );
}

#[test]
fn unknown_backends() {
    assert_rejected(&["compare", "--on", "mars"], &["mars", "--on", "local"]);
    assert_rejected(&["run", "--preset", "idle", "--on", "fleet"], &["--hosts"]);
}

#[test]
fn unknown_or_missing_arguments() {
    assert_errors(
        "arguments",
        &[
            ("compare --nodse 3", "--nodes"),
            ("comapre", "compare"),
            ("--nodes 3", "`run`"),
            ("compare surplus.toml", "surplus.toml"),
            ("run a.toml --preset idle", "--preset"),
            ("run --list --preset idle", "--list"),
            ("run --preset idle --forec", "--force"),
            ("compare --list", "--list"),
            ("diff old", "NEW"),
            ("report old --chart bandwidth", "--plot chart.svg"),
            ("run --resume", "--out runs/"),
            ("completions bsah", "bash"),
        ],
    );
}

#[test]
fn errors_escape_control_characters_and_color_only_their_labels() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let arguments = ["run", "a\u{1b}[2J\nb.toml"];
    assert!(!rejection(dir.path(), &arguments).contains('\u{1b}'));

    let output =
        clean_command(binary()).args(arguments).env("CLICOLOR_FORCE", "1").env_remove("NO_COLOR").output();
    let colored = String::from_utf8(output.expect("the binary runs").stderr).expect("text");
    assert!(colored.starts_with("\u{1b}[31m"), "{colored:?}");
    assert!(!colored.contains("\u{1b}[2J"), "{colored:?}");
}

#[test]
fn common_mistakes_get_a_hint() {
    assert_errors(
        "mistakes",
        &[
            ("doctor --nodes 10", "--dry-run"),
            ("recipe check serf", "rumormill check --program RECIPE.toml"),
            ("library check ./mine", "rumormill check --library COMMAND"),
            ("schema", "rumormill keys --schema"),
            ("crash.toml", "rumormill run crash.toml"),
            ("crash", "rumormill run --preset crash"),
            ("xyzzy", "rumormill --help"),
            ("run 100", "--nodes 100"),
            ("run central", "--protocol central"),
            ("run network.loss=5%", "--set network.loss=5%"),
            ("run --jitter 5ms", "--set network.jitter=VALUE"),
            ("run --crash 3", "kind = \"crash\""),
            ("run --watch 8080", "--watch=8080"),
            ("run --preset crash network.loss=5%", "--set KEY=VALUE"),
            ("compare foca,central", "--protocol foca,central"),
            ("compare --sync foca", "--protocol"),
            ("run central", "--protocol central"),
            ("check --nodes 10k", "--dry-run"),
            ("run --watch=web", "65535"),
            ("run --vus 5", "--nodes"),
            ("run -z 10s", "--duration"),
            ("load --stage 10s:100", "[[stage]]"),
            ("run --set cluster.duration=5s", "phases.measure"),
            ("run script.js", "TOML"),
            ("run --sim", "--on sim"),
            ("run --time 30s", "--duration"),
            ("run --xyzzy", "rumormill run --help"),
            ("run --rate 10mbit", "--set network.rate=10mbit"),
            ("run --duration soon", "30s"),
            ("run --json --print", "--print"),
            ("hunt --duration 30s", "--budget"),
            ("report nowhere", "runs/"),
            ("compare . .", "rumormill diff"),
            ("run --set network.loss 1%", "key=value"),
            ("run --export-json out.json", "--json > FILE"),
            ("run --warmup 3", "--set phases.warm_up="),
            ("run --on sim --hosts a,b", "--on fleet"),
            ("run --preset crash --duration 3s", "phases.measure"),
            ("run --threshold p(95)<500", "convergence-p99 < 500ms"),
            ("run -n 5..10", "5,10"),
            ("run --set network.loss=5", "5%"),
        ],
    );
}

/// The `iroh` feature changes the list of protocols in these messages.
#[cfg(not(feature = "iroh"))]
#[test]
fn mistaken_protocol_names_get_a_hint() {
    assert_errors(
        "protocols",
        &[
            ("run --protocol memberlsit", "memberlist"),
            ("run --protocol swim", "SWIM"),
            ("compare --protocol full,delta", "--sync"),
        ],
    );
}

#[test]
fn passing_the_wrong_file_of_a_result_suggests_the_right_one() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    fs::create_dir(dir.path().join("saved")).expect("writable");
    for name in ["result.json", "report.html", "scenario.toml"] {
        fs::write(dir.path().join("saved").join(name), "<html>").expect("writable");
    }

    let message = rejection(dir.path(), &["report", "saved/report.html"]);
    assert!(message.contains("`saved`"), "{message}");

    for path in ["saved", "saved/report.html"] {
        let message = rejection(dir.path(), &["run", path]);
        assert!(message.contains("saved/scenario.toml"), "{message}");
    }
}

#[test]
fn recipes_are_not_protocols() {
    assert_rejected(&["run", "--preset", "idle", "--protocol", "mine.toml"], &["mine.toml", "--program"]);
    assert_rejected(&["compare", "--protocol", "mine.toml,rumormill"], &["mine.toml", "--program"]);
}

#[cfg(all(feature = "programs", target_os = "linux"))]
#[test]
fn the_name_of_a_program_is_not_a_protocol() {
    assert_rejected(
        &["run", "--preset", "idle", "--protocol", "redis-cluster"],
        &["--program redis-cluster"],
    );
    assert_rejected(&["run", "serf"], &["--program serf"]);
}

#[cfg(all(feature = "programs", target_os = "linux"))]
#[test]
fn a_program_cannot_be_simulated() {
    assert_errors(
        "programs",
        &[
            ("run --on sim --program serf", "`--on`"),
            ("run --program serf --set on=sim,local --print", "cannot be used with"),
        ],
    );
    assert_rejected(&["run", "--on", "sim", "--protocol", "serf"], &["`run --program serf`, without `--on`"]);
}

#[cfg(not(all(feature = "programs", target_os = "linux")))]
#[test]
fn a_build_without_programs_suggests_a_library() {
    assert_rejected(&["run", "--program", "serf"], &["Linux", "`programs` feature", "--library"]);
}

#[test]
fn an_unknown_protocol_points_to_programs_and_libraries() {
    for name in ["consul", "serf", "loki", "valkey", "chitchat", "gossipsub", "swim", "Foca", "xyzzy"] {
        for command in ["run", "load", "hunt"] {
            assert_rejected(&[command, "--protocol", name], &[name, "--program", "--library"]);
        }
    }
}

#[cfg(not(feature = "iroh"))]
#[test]
fn disabled_protocol_error_names_its_cargo_feature() {
    assert_rejected(&["run", "--preset", "idle", "--protocol", "iroh"], &["--features iroh"]);
}

#[test]
fn help_examples_work_with_a_printed_scenario() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let printed = rumormill(dir.path(), &["run", "--preset", "crash", "--print"]).stdout;
    fs::write(dir.path().join("crash.toml"), printed).expect("writable");

    for help in ["-h", "--help"] {
        let text = String::from_utf8(rumormill(dir.path(), &["run", help]).stdout).expect("text");
        let example = text.lines().find_map(|line| line.trim().strip_prefix("rumormill run crash.toml "));
        let options = example.expect("an example").split(' ');
        let run: Vec<_> = ["run", "crash.toml", "--print"].into_iter().chain(options).collect();
        assert_eq!(rumormill(dir.path(), &run).status.code(), Some(0), "{run:?}");
    }
}

#[test]
fn invalid_scenarios() {
    assert_errors(
        "scenarios",
        &[
            ("run missing.toml", "missing.toml"),
            ("run .", "--preset"),
            ("run crash", "--preset crash"),
            ("run --preset idel", "idle"),
            ("run --preset idle --set node.fanuot=4", "node.fanout"),
            ("run --preset idle --set node.fanout", "node.fanout"),
            ("run --preset join-strom", "join-storm"),
            ("run --preset idle --repetitions 0", "--repetitions 0"),
            ("run --preset idle --set matrix.node.fanuot=[1]", "node.fanout"),
            ("run --preset idle --resume", "--out"),
            ("run --preset crash --seconds 3", "fault.at"),
            ("compare --set node.peers=uniform", "node.peers"),
            ("run --sync rumor --set node.peers=sticky", "node.peers"),
            ("run --sync bloom", "delta-tree"),
            ("run --preset idle --print --set node.neighbors=3", "node.neighbors"),
            ("compare --set name=two\nlines", "name"),
            ("run --preset idle --on sim --clock real", "--on local"),
            ("run --preset idle --on fleet --engine ssh --hosts a,b --srun=-p", "--engine slurm"),
            ("compare --set x\ny=1", "--set"),
        ],
    );
}

#[test]
fn errors_in_scenario_files_name_the_file_and_line() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut snapshot = String::new();
    for (text, part) in [
        ("seed = 1\nname = \n", "line 2"),
        ("[network]\nlatncy = \"1ms\"\n", "network.latency"),
        ("[network]\nloss = 1.5\n", "network.loss"),
        ("[network]\nrate = \"fast\"\n", "network.rate"),
        ("[cluster]\nnodes = \"many\"\n", "cluster.nodes"),
        ("[[fault]]\nkind = \"crash\"\nnodes = 1\n", "fault.at"),
        ("[[fault]]\nat = \"1s\"\nkynd = \"crash\"\n", "line 3"),
        ("[matrix]\nnodse = [10]\n", "cluster.nodes"),
        ("[matrix]\nnodes = [10, 1]\n", "line 2"),
        ("[matrix]\nseed = [1, 2]\n", "repetitions"),
        ("repetitions = 0\n", "line 1"),
        ("[[fault]]\nat = \"1s\"\nkind = \"burn\"\nnodes = 1\n", "partition"),
        ("[[fault]]\nat = \"1s\"\nkind = \"pause\"\nnodes = 1\n", "fault.for"),
        ("[[fault]]\nat = \"1s\"\nkind = \"crash\"\nnodes = 1\nfor = \"2s\"\n", "fault.for"),
    ] {
        fs::write(dir.path().join("mine.toml"), text).expect("writable");
        let message = rejection(dir.path(), &["run", "mine.toml"]);
        assert!(message.contains("mine.toml: "), "{message}");
        assert!(message.contains(part), "{part} not found in {message}");
        snapshot += &format!("{text}{message}\n");
    }
    assert_snapshot("errors-scenario-files", &snapshot);

    fs::write(dir.path().join("mine.toml"), b"# Z\xfcrich").expect("writable");
    assert!(rejection(dir.path(), &["run", "mine.toml"]).contains("UTF-8"));
}

#[test]
fn unusable_result_directories() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    fs::create_dir(dir.path().join("full")).expect("writable");
    fs::write(dir.path().join("full/result.json"), "{}").expect("writable");
    fs::write(dir.path().join("file"), "").expect("writable");

    let rejection = |out| rejection(dir.path(), &["compare", "--nodes", "3", "--seconds", "3", "--out", out]);
    assert!(rejection("full").contains("--overwrite"));
    assert!(rejection("file").contains("--out file"));
    assert!(rejection("file/below").contains("--out file/below"));
    assert!(rejection("").contains("--out"));
}

#[test]
fn too_many_real_nodes_error_shows_resource_estimate() {
    // Containers often allow more than a million open files.
    let message = rejection_with_limit("-n 256", "compare --nodes 1000000 --on local");
    for part in ["cluster.nodes", "1,000,064", "--on sim"] {
        assert!(message.contains(part), "{part} not found in {message}");
    }
}

/// Every memberlist node stores the full member list, which adds up to 13 TB.
#[test]
fn too_many_simulated_nodes_error_shows_memory_estimate() {
    let run = ["run", "--preset", "idle", "--on", "sim", "--protocol", "memberlist", "--nodes", "1000000"];
    assert_rejected(&run, &["cluster.nodes", "13.0 TB", "--force"]);
}

/// 6.7 GB per millisecond is too much for any machine.
#[test]
fn excessive_full_state_traffic_error_shows_estimate() {
    let asked = ["cluster.keys_per_node=1024", "cluster.value_bytes=65536", "node.sync_interval=1ms"];
    let mut arguments =
        vec!["run", "--preset", "idle", "--nodes", "10", "--clock", "real", "--set", "node.sync=full"];
    arguments.extend(asked.iter().flat_map(|setting| ["--set", setting]));
    assert_rejected(&arguments, &["cores in real time", "less state", "--force"]);
}

#[test]
fn help_version_and_printed_scenarios_are_not_errors() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (arguments, part) in [
        (&["--help"][..], "Examples:"),
        (&["compare", "--help"], "Examples:"),
        (&["run", "--help"], "Examples:"),
        (&["--version"], " (commit "),
        (&["completions", "bash"], "complete -F _rumormill"),
        (&["completions", "zsh"], "#compdef rumormill"),
        (&["completions", "fish"], "complete -c rumormill"),
        (&["diff", "--help"], "Exit codes:"),
    ] {
        let output = rumormill(dir.path(), arguments);
        assert_eq!(output.status.code(), Some(0), "{arguments:?}");
        assert!(String::from_utf8_lossy(&output.stdout).contains(part), "{arguments:?}");
        assert!(output.stderr.is_empty(), "{arguments:?}");
    }

    let listed = rumormill(dir.path(), &["run", "--list"]);
    assert_eq!((listed.status.code(), listed.stderr.as_slice()), (Some(0), &[][..]));
    let listed = String::from_utf8(listed.stdout).expect("text");
    // Unindented lines are group headings.
    let presets = listed.lines().filter_map(|line| line.strip_prefix("  "));
    let names: Vec<_> = presets.filter_map(|line| line.split_whitespace().next()).collect();
    for preset in ["idle", "writes", "crash", "join", "rolling-restart"] {
        assert!(names.contains(&preset), "{listed}");
    }

    for preset in names {
        let first = rumormill(dir.path(), &["run", "--preset", preset, "--seed", "7", "--print"]);
        assert_eq!(first.status.code(), Some(0), "{preset}");
        fs::write(dir.path().join("printed.toml"), &first.stdout).expect("writable");
        let second = rumormill(dir.path(), &["run", "printed.toml", "--print"]);
        assert_eq!(first.stdout, second.stdout, "{preset}");
    }

    // A scenario printed for real nodes must also run in the simulator, which needs a latency.
    fs::write(
        dir.path().join("mine.toml"),
        rumormill(dir.path(), &["run", "--preset", "idle", "--print"]).stdout,
    )
    .expect("writable");
    for (arguments, latency) in [(&[][..], "1ms"), (&["--set", "network.latency=0ms"], "0s")] {
        let run = [&["run", "mine.toml", "--on", "sim", "--print"], arguments].concat();
        let printed = String::from_utf8(rumormill(dir.path(), &run).stdout).expect("text");
        assert!(printed.contains(&format!("\nlatency = \"{latency}\"\n")), "{printed}");
    }
}

#[test]
fn a_dry_run_rejects_an_invalid_threshold() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    fs::write(dir.path().join("p75.toml"), "thresholds = ['convergence-p75 < 1s']").expect("a writable file");

    let output = rumormill(dir.path(), &["run", "p75.toml", "--dry-run"]);
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("convergence-p75"), "{output:?}");
}
