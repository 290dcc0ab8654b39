//! Bad input causes one sentence on standard error and exit code 2, and leaves no files.

use std::{
    fs,
    path::Path,
    process::{Command, Output},
};

use crate::support::BINARY;

fn rumormill(home: &Path, arguments: &[&str]) -> Output {
    let mut command = Command::new(BINARY);
    command.current_dir(home).args(arguments).output().expect("the binary runs")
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

/// The error message for these arguments.
fn rejection(home: &Path, arguments: &[&str]) -> String {
    let before = entries(home);
    let output = rumormill(home, arguments);
    let sentence = String::from_utf8(output.stderr).expect("text");
    assert_eq!(output.status.code(), Some(2), "{arguments:?}: {sentence}");
    assert_eq!(sentence.lines().count(), 1, "{arguments:?}: {sentence}");
    assert!(sentence.starts_with("rumormill: ") && sentence.ends_with('\n'), "{arguments:?}: {sentence}");
    assert!(output.stdout.is_empty(), "{arguments:?}");
    assert_eq!(entries(home), before, "{arguments:?}");
    sentence
}

fn rejected(arguments: &[&str], parts: &[&str]) {
    let home = tempfile::tempdir().expect("a temporary directory");
    let sentence = rejection(home.path(), arguments);
    for part in parts {
        assert!(sentence.contains(part), "{arguments:?}: {sentence} lacks {part}");
    }
}

#[test]
fn hunt_replaces_nothing() {
    let home = tempfile::tempdir().expect("a temporary directory");
    fs::write(home.path().join("notes"), "mine").expect("writable");
    let sentence = rejection(home.path(), &["hunt", "--out", "."]);
    assert!(sentence.ends_with("--out . is not empty: choose another directory\n"), "{sentence}");
}

#[test]
fn a_pod_template_is_read_as_yaml() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let run = ["run", "--engine", "kubernetes", "--agents", "2", "--pod-template", "pod.yaml"];
    for (text, part) in [("kind: Deployment", "must be Pod"), ("spec: [", "not valid YAML or JSON: line")] {
        fs::write(home.path().join("pod.yaml"), text).expect("writable");
        let sentence = rejection(home.path(), &run);
        assert!(sentence.contains(part), "{sentence}");
    }
}

/// `rejection` fails if the command has created its file.
#[test]
fn no_scenario_starts_a_command() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let command = "library.command = \"touch RAN\"";
    for (text, part) in [
        (format!("protocol = \"library\"\n{command}"), "--library"),
        (command.to_owned(), "--library"),
        ("protocol = \"library\"\n[[library]]\ncommand = \"touch RAN\"".to_owned(), "--library"),
        ("[matrix]\n\"library.command\" = [\"touch RAN\"]".to_owned(), "library"),
        (format!("[[group]]\nnodes = 2\n{command}"), "library"),
    ] {
        fs::write(home.path().join("foreign.toml"), format!("on = \"sim\"\n{text}")).expect("writable");
        for name in ["run", "hunt", "compare", "load"] {
            let sentence = rejection(home.path(), &[name, "foreign.toml"]);
            assert!(sentence.contains(part), "{name} {text}: {sentence}");
        }
    }
    rejected(&["run", "--on", "sim", "--set", "library.command=touch RAN"], &["--library"]);
}

#[test]
fn a_scenario_cannot_choose_a_file_as_its_recipe() {
    let home = tempfile::tempdir().expect("a temporary directory");
    fs::write(home.path().join("recipe.toml"), "version = 'touch RAN'\nstart = 'touch RAN'\nready = 'up'")
        .expect("writable");
    for text in ["protocol = 'recipe.toml'", "matrix.protocol = ['./recipe.toml']"] {
        fs::write(home.path().join("foreign.toml"), format!("on = 'programs'\n{text}")).expect("writable");
        for name in ["run", "compare", "load", "check"] {
            rejection(home.path(), &[name, "foreign.toml"]);
            assert!(!home.path().join("RAN").exists(), "{name} {text}");
        }
        assert!(rejection(home.path(), &["run", "foreign.toml"]).contains("--program"), "{text}");
    }
}

#[test]
fn invalid_numbers() {
    rejected(&["compare", "--nodes", "-3"], &["--nodes -3", "cluster.nodes", "a whole number from 2"]);
    rejected(&["compare", "--nodes", "0"], &["--nodes 0", "a whole number from 2"]);
    rejected(&["compare", "--nodes", "abc"], &["--nodes abc", "a whole number from 2"]);
    rejected(&["compare", "--nodes", ""], &["--nodes", "a whole number from 2"]);
    rejected(&["compare", "--nodes"], &["--nodes", "value is required"]);
    rejected(&["compare", "--duration", "0"], &["--duration 0s", "phases.measure"]);
    rejected(&["compare", "--duration", "-1"], &["'-1'", "--duration", "a time such as 30s"]);
    rejected(&["compare", "--seconds", "NaN"], &["'NaN'", "--duration", "a time such as 30s"]);
    rejected(&["run", "--preset", "idle", "--seed", "1.5"], &["--seed 1.5", "a whole number from 0"]);
}

#[test]
fn unknown_backends() {
    rejected(&["compare", "--on", "mars"], &["mars", "--on", "local"]);
    rejected(&["run", "--preset", "idle", "--on", "fleet"], &["--hosts is missing"]);
}

#[test]
fn unknown_or_missing_arguments() {
    rejected(&["compare", "--nodse", "3"], &["--nodse", "--nodes"]);
    rejected(&["comapre"], &["comapre", "compare"]);
    rejected(&["--nodes", "3"], &["a command is missing", "run or compare"]);
    rejected(&["compare", "surplus.toml"], &["surplus.toml", "cannot read"]);
    rejected(&["run", "a.toml", "--preset", "idle"], &["cannot be used with"]);
    rejected(&["run", "--list", "--preset", "idle"], &["cannot be used with"]);
    rejected(&["run", "--preset", "idle", "--forec"], &["--forec", "--force"]);
    rejected(&["compare", "--list"], &["--list"]);
}

#[test]
fn typical_mistakes_name_the_way_out() {
    for (line, way_out) in [
        ("doctor --nodes 10", "use rumormill check"),
        ("recipe check serf", "use rumormill check RECIPE.toml"),
        ("library check ./mine", "use rumormill check --library COMMAND"),
        ("schema", "use rumormill keys --schema"),
        ("crash.toml", "use rumormill run crash.toml"),
        ("crash", "use rumormill run --preset crash"),
        ("xyzzy", "rumormill help"),
        ("run 100", "did you mean --nodes 100?"),
        ("run central", "did you mean --protocol central?"),
        ("run network.loss=5%", "did you mean --set network.loss=5%?"),
        ("run --loss 5%", "use --set network.loss=VALUE"),
        ("run --crash 3", "kind = \"crash\""),
        ("run --watch 8080", "--watch=8080"),
        ("run --preset crash network.loss=5%", "--set KEY=VALUE"),
        ("compare foca,central", "--protocols foca,central"),
        ("compare --protocols full,delta", "use --sync"),
        ("compare --sync foca", "--protocols"),
        ("compare --on sim,local", "--backends sim,local"),
        ("check central", "--protocol central"),
        ("run --watch=web", "a port from 1"),
        ("run --vus 5", "use --nodes"),
        ("run -z 10s", "use --duration"),
        ("load --stage 10s:100", "[[stage]]"),
        ("run --protocol memberlsit", "you may mean \"memberlist\""),
        ("run --protocol foca,central", "compare --protocols"),
        ("run --set cluster.duration=5s", "phases.measure"),
        ("run script.js", "which is TOML"),
        ("run --sim", "use --on sim"),
        ("run --time 30s", "use --duration"),
        ("run --protocols foca,central", "an option of compare"),
        ("run --xyzzy", "rumormill help run"),
        ("run --rate 10mbit", "--set network.rate=10mbit"),
        ("run --duration soon", "a time such as 30s"),
        ("run --json --print", "leave one out"),
        ("hunt --duration 30s", "--budget"),
        ("explain nowhere", "the directory of a run"),
        ("check mine --nodes 10", "--program mine"),
    ] {
        rejected(&line.split(' ').collect::<Vec<_>>(), &[way_out]);
    }
}

#[test]
fn a_wrong_file_of_a_result_gets_the_right_one() {
    let home = tempfile::tempdir().expect("a temporary directory");
    fs::create_dir(home.path().join("kept")).expect("writable");
    for name in ["result.json", "report.html", "scenario.toml"] {
        fs::write(home.path().join("kept").join(name), "<html>").expect("writable");
    }
    for command in ["explain", "report"] {
        let sentence = rejection(home.path(), &[command, "kept/report.html"]);
        assert!(
            sentence.contains(&format!("{command} expects the directory of a run: give kept,")),
            "{sentence}"
        );
    }
    for path in ["kept", "kept/report.html"] {
        let sentence = rejection(home.path(), &["run", path]);
        assert!(sentence.contains("give kept/scenario.toml"), "{sentence}");
    }
}

#[test]
fn recipes_are_no_protocols() {
    rejected(&["run", "--preset", "idle", "--protocol", "mine.toml"], &["mine.toml", "run --program"]);
    rejected(&["compare", "--protocols", "mine.toml,rumormill"], &["mine.toml", "compare --programs"]);
}

#[cfg(all(feature = "programs", target_os = "linux"))]
#[test]
fn the_name_of_a_program_is_no_protocol() {
    rejected(
        &["run", "--preset", "idle", "--protocol", "redis-cluster"],
        &["\"redis-cluster\"", "use --program redis-cluster"],
    );
    rejected(&["compare", "--protocols", "libp2p,foca"], &["--program libp2p-gossipsub"]);
}

#[test]
fn an_unknown_protocol_points_to_programs_and_libraries() {
    for name in ["consul", "serf", "loki", "valkey", "chitchat", "gossipsub", "swim", "Foca", "xyzzy"] {
        for command in ["run", "load", "hunt", "check"] {
            rejected(&[command, "--protocol", name], &[name, "--program", "--library"]);
        }
    }
}

#[cfg(not(feature = "iroh"))]
#[test]
fn the_name_of_an_optional_protocol_names_its_feature() {
    rejected(&["run", "--preset", "idle", "--protocol", "iroh"], &["built with --features iroh"]);
}

#[test]
fn the_examples_with_a_printed_scenario_are_valid() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let printed = rumormill(home.path(), &["run", "--preset", "crash", "--print"]).stdout;
    fs::write(home.path().join("crash.toml"), printed).expect("writable");
    for help in ["-h", "--help"] {
        let text = String::from_utf8(rumormill(home.path(), &["run", help]).stdout).expect("text");
        let example = text.lines().find_map(|line| line.trim().strip_prefix("rumormill run crash.toml "));
        let options = example.expect("an example").split(' ');
        let run: Vec<_> = ["run", "crash.toml", "--print"].into_iter().chain(options).collect();
        assert_eq!(rumormill(home.path(), &run).status.code(), Some(0), "{run:?}");
    }
}

#[test]
fn invalid_scenarios() {
    rejected(&["run", "missing.toml"], &["missing.toml", "cannot read"]);
    rejected(&["run", "."], &["cannot read"]);
    rejected(&["run", "crash"], &["crash: cannot read", "did you mean --preset crash?"]);
    rejected(&["run", "--preset", "idel"], &["idel", "idle"]);
    rejected(&["run", "--preset", "idle", "--set", "node.fanuot=4"], &["node.fanuot", "node.fanout"]);
    rejected(&["run", "--preset", "idle", "--set", "node.fanout"], &["key=value"]);
    rejected(&["run", "--preset", "join-strom"], &["join-strom", "join-storm"]);
    rejected(
        &["run", "--preset", "idle", "--repetitions", "0"],
        &["--repetitions 0", "a whole number from 1"],
    );
    rejected(
        &["run", "--preset", "idle", "--set", "matrix.node.fanuot=[1]"],
        &["matrix.node.fanuot", "node.fanout"],
    );
    rejected(&["run", "--preset", "idle", "--resume"], &["--out"]);
    rejected(&["run", "--preset", "crash", "--seconds", "3"], &["fault.at is 5s", "phases.measure"]);
    rejected(&["compare", "--set", "node.peers=uniform"], &["node.peers", "delta"]);
    rejected(&["run", "--sync", "rumor", "--set", "node.peers=sticky"], &["node.peers", "rumor"]);
    rejected(&["run", "--sync", "merkle"], &["merkle", "delta-tree"]);
    rejected(
        &["run", "--preset", "idle", "--print", "--set", "node.neighbors=3"],
        &["node.neighbors", "even"],
    );
    rejected(&["compare", "--set", "name=two\nlines"], &["name is"]);
    rejected(&["run", "--preset", "idle", "--on", "sim", "--clock", "real"], &["--on local"]);
    let fleet = ["run", "--preset", "idle", "--on", "fleet", "--engine", "ssh", "--hosts", "a,b"];
    rejected(&[&fleet[..], &["--srun=-p"]].concat(), &["--srun is an option of --engine slurm"]);
    rejected(&["compare", "--set", "x\ny=1"], &["unknown key"]);
}

#[test]
fn errors_in_scenario_files_name_the_file_and_line() {
    let home = tempfile::tempdir().expect("a temporary directory");
    for (text, parts) in [
        ("seed = 1\nname = \n", &["line 2"][..]),
        (
            "[network]\nlatncy = \"1ms\"\n",
            &["mine.toml: line 2: unknown key `network.latncy`", "network.latency"],
        ),
        ("[network]\nloss = 1.5\n", &["network.loss is 1.5"]),
        ("[network]\nrate = \"fast\"\n", &["network.rate is \"fast\"", "10mbit"]),
        ("[cluster]\nnodes = \"many\"\n", &["cluster.nodes is \"many\""]),
        ("[[fault]]\nkind = \"crash\"\nnodes = 1\n", &["fault.at is missing"]),
        ("[[fault]]\nat = \"1s\"\nkynd = \"crash\"\n", &["line 3: unknown key `fault.kynd`", "fault.kind"]),
        ("[matrix]\nnodse = [10]\n", &["line 2: unknown key `matrix.nodse`", "cluster.nodes"]),
        ("[matrix]\nnodes = [10, 1]\n", &["line 2: matrix.nodes is 1", "a whole number from 2"]),
        ("[matrix]\nseed = [1, 2]\n", &["line 2: matrix.seed cannot vary", "repetitions"]),
        ("repetitions = 0\n", &["line 1: repetitions is 0"]),
        ("[[fault]]\nat = \"1s\"\nkind = \"burn\"\nnodes = 1\n", &["fault.kind is \"burn\"", "partition"]),
        ("[[fault]]\nat = \"1s\"\nkind = \"pause\"\nnodes = 1\n", &["fault.for is missing"]),
        ("[[fault]]\nat = \"1s\"\nkind = \"crash\"\nnodes = 1\nfor = \"2s\"\n", &["fault.for", "crash"]),
    ] {
        fs::write(home.path().join("mine.toml"), text).expect("writable");
        let sentence = rejection(home.path(), &["run", "mine.toml"]);
        assert!(sentence.contains("mine.toml: "), "{sentence}");
        for part in parts {
            assert!(sentence.contains(part), "{sentence} lacks {part}");
        }
    }
    fs::write(home.path().join("mine.toml"), [0xff, 0xfe]).expect("writable");
    assert!(rejection(home.path(), &["run", "mine.toml"]).contains("cannot read"));
}

#[test]
fn unusable_result_directories() {
    let home = tempfile::tempdir().expect("a temporary directory");
    fs::create_dir(home.path().join("full")).expect("writable");
    fs::write(home.path().join("full/result.json"), "{}").expect("writable");
    fs::write(home.path().join("file"), "").expect("writable");
    let rejection =
        |out| rejection(home.path(), &["compare", "--nodes", "3", "--seconds", "3", "--out", out]);
    assert!(rejection("full").contains("--overwrite"));
    assert!(rejection("file").contains("--out file"));
    assert!(rejection("file/below").contains("--out file/below"));
    assert!(rejection("").contains("--out"));
}

#[test]
fn a_million_real_nodes_are_refused_with_a_calculation() {
    rejected(
        &["compare", "--nodes", "1000000"],
        &["cluster.nodes is 1000000", "1,000,064 file descriptors", "nodes fit", "--on sim"],
    );
}

/// Each node of memberlist knows all others, which takes 13 TB.
#[test]
fn a_million_simulated_nodes_are_refused_with_a_calculation() {
    let run = ["run", "--preset", "idle", "--on", "sim", "--protocol", "memberlist", "--nodes", "1000000"];
    rejected(&run, &["cluster.nodes is 1000000", "13.0 TB of memory", "nodes fit", "--force"]);
}

/// 6.7 GB per millisecond are too much for any machine.
#[test]
fn too_much_full_state_is_refused_with_a_calculation() {
    let asked = ["cluster.keys_per_node=1024", "cluster.value_bytes=65536", "node.sync_interval=1ms"];
    let mut arguments =
        vec!["run", "--preset", "idle", "--nodes", "10", "--clock", "real", "--set", "node.sync=full"];
    arguments.extend(asked.iter().flat_map(|setting| ["--set", setting]));
    rejected(&arguments, &["10 × 67133440 bytes", "every 1ms", "node.sync_interval=", "--force"]);
}

#[test]
fn help_version_and_printed_scenarios_are_no_errors() {
    let home = tempfile::tempdir().expect("a temporary directory");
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
        let output = rumormill(home.path(), arguments);
        assert_eq!(output.status.code(), Some(0), "{arguments:?}");
        assert!(String::from_utf8_lossy(&output.stdout).contains(part), "{arguments:?}");
        assert!(output.stderr.is_empty(), "{arguments:?}");
    }
    let listed = rumormill(home.path(), &["run", "--list"]);
    assert_eq!((listed.status.code(), listed.stderr.as_slice()), (Some(0), &[][..]));
    let listed = String::from_utf8(listed.stdout).expect("text");
    // The other lines are the titles of the groups.
    let presets = listed.lines().filter_map(|line| line.strip_prefix("  "));
    let names: Vec<_> = presets.filter_map(|line| line.split_whitespace().next()).collect();
    for preset in ["idle", "writes", "crash", "join", "compare", "rolling-restart"] {
        assert!(names.contains(&preset), "{listed}");
    }
    for preset in names {
        let first = rumormill(home.path(), &["run", "--preset", preset, "--seed", "7", "--print"]);
        assert_eq!(first.status.code(), Some(0), "{preset}");
        fs::write(home.path().join("printed.toml"), &first.stdout).expect("writable");
        let second = rumormill(home.path(), &["run", "printed.toml", "--print"]);
        assert_eq!(first.stdout, second.stdout, "{preset}");
    }
    // A scenario printed for real nodes must also run in the simulator, which needs a latency.
    fs::write(
        home.path().join("mine.toml"),
        rumormill(home.path(), &["run", "--preset", "idle", "--print"]).stdout,
    )
    .expect("writable");
    for (arguments, latency) in [(&[][..], "1ms"), (&["--set", "network.latency=0ms"], "0s")] {
        let run = [&["run", "mine.toml", "--on", "sim", "--print"], arguments].concat();
        let printed = String::from_utf8(rumormill(home.path(), &run).stdout).expect("text");
        assert!(printed.contains(&format!("\nlatency = \"{latency}\"\n")), "{printed}");
    }
}
