//! Enforces the dependency rules between the five layers in `crates/` (see docs/ARCHITECTURE.md).

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    process::Command,
};

use serde::Deserialize;

/// The crates of `core`. Each one can depend only on those before it.
const CORE: [&str; 10] =
    ["protocol", "text", "scenario", "input", "net", "results", "report", "recorder", "coordinator", "sweep"];

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
    workspace_root: PathBuf,
}

#[derive(Deserialize)]
struct Package {
    manifest_path: PathBuf,
    dependencies: Vec<Dependency>,
}

#[derive(Deserialize)]
struct Dependency {
    name: String,
    /// `dev` or `build`. Missing for a normal dependency.
    kind: Option<String>,
    /// Missing for a crate from the registry.
    path: Option<PathBuf>,
}

impl Dependency {
    /// Tests can use anything.
    fn counts(&self) -> bool {
        self.kind.as_deref() != Some("dev")
    }
}

/// Maps each workspace crate, named like `core/net`, to its non-dev dependencies.
type Graph = BTreeMap<String, BTreeSet<String>>;

fn workspace() -> Graph {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--format-version", "1", "--no-deps", "--offline"])
        .output()
        .expect("cargo runs");
    let metadata: Metadata = serde_json::from_slice(&output.stdout).expect("cargo prints its metadata");
    let crates = metadata.workspace_root.join("crates");
    let name = |directory: &Path| Some(directory.strip_prefix(&crates).ok()?.to_str()?.to_owned());

    let mut graph = Graph::new();
    for package in metadata.packages {
        let Some(own) = package.manifest_path.parent().and_then(name) else { continue };
        let used = package.dependencies.into_iter().filter(Dependency::counts);
        graph.insert(own, used.map(|one| one.path.as_deref().and_then(name).unwrap_or(one.name)).collect());
    }
    graph
}

/// The position of a crate in `core`. `None` for all others.
fn core_rank(name: &str) -> Option<usize> {
    CORE.iter().position(|known| name.strip_prefix("core/") == Some(known))
}

fn may_use(user: &str, used: &str) -> bool {
    let folder = user.split('/').next().unwrap_or_default();
    if !used.contains('/') {
        return folder == "apps" || !used.starts_with("clap");
    }

    match folder {
        "core" => core_rank(used).is_some() && core_rank(used) < core_rank(user),
        "protocols" => used == "core/protocol",
        "backends" => core_rank(used).is_some() || user == "backends/fleet" && used == "backends/local",
        _ if user == "analysis/diff" => {
            core_rank(used).is_some() && core_rank(used) < core_rank("core/recorder")
        }
        "analysis" => !used.starts_with("apps/"),
        _ if user == "apps/standalone" => {
            ["core/protocol", "core/text", "core/net", "protocols/node"].contains(&used)
        }
        _ => folder == "apps",
    }
}

fn violations(graph: &Graph) -> Vec<String> {
    let mut found = Vec::new();
    for (user, all) in graph {
        found
            .extend(all.iter().filter(|used| !may_use(user, used)).map(|used| format!("{user} uses {used}")));
    }
    found
}

#[test]
fn dependencies_point_from_apps_to_core() {
    let graph = workspace();
    let folders: BTreeSet<_> = graph.keys().filter_map(|name| name.split('/').next()).collect();
    assert_eq!(Vec::from_iter(folders), ["analysis", "apps", "backends", "core", "protocols"]);
    assert_eq!(graph.keys().filter(|name| name.starts_with("core/")).count(), CORE.len());
    assert_eq!(violations(&graph), Vec::<String>::new());
}

#[test]
fn each_kind_of_wrong_dependency_is_found() {
    let graph = workspace();
    for (user, used) in [
        ("core/net", "core/report"),
        ("core/report", "core/recorder"),
        ("analysis/diff", "core/coordinator"),
        ("core/sweep", "protocols/node"),
        ("core/sweep", "backends/sim"),
        ("protocols/alternatives", "core/scenario"),
        ("protocols/alternatives", "protocols/node"),
        ("backends/local", "backends/sim"),
        ("backends/local", "protocols/node"),
        ("analysis/load", "apps/rumormill"),
        ("analysis/hunt", "clap"),
        ("apps/standalone", "core/coordinator"),
    ] {
        let mut wrong = graph.clone();
        wrong.get_mut(user).expect("the crate exists").insert(used.to_owned());
        assert!(violations(&wrong).len() > violations(&graph).len(), "{user} uses {used}");
    }
}
