//! Checks that the Cargo profiles fully optimize all code that runs during a measurement.

use std::{collections::BTreeSet, fs, path::Path};

use toml::{Table, Value};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");

/// Crates that `release` may optimize less, in addition to those in `crates/analysis`.
const UNMEASURED_CRATES: [&str; 4] = ["config", "report", "scenario", "sweep"];

/// Direct dependencies of the measured crates that only read settings.
const UNMEASURED_LIBRARIES: [&str; 1] = ["toml"];

/// Transitive dependencies on the hot path.
const INDIRECT_LIBRARIES: [&str; 4] = ["libmimalloc-sys", "mio", "zstd-safe", "zstd-sys"];

fn manifest(directory: &Path) -> Table {
    let text = fs::read_to_string(directory.join("Cargo.toml")).expect("a manifest");
    toml::from_str(&text).expect("TOML")
}

/// The packages that a profile compiles below `opt-level` 3, including inherited overrides. `*` means all.
fn lowered(profiles: &Value, name: &str) -> BTreeSet<String> {
    let profile = &profiles[name];
    let mut packages = match profile.get("inherits").and_then(Value::as_str) {
        Some(parent) => lowered(profiles, parent),
        None => BTreeSet::new(),
    };

    if profile.get("opt-level").is_some_and(|level| level.as_integer() != Some(3)) {
        packages.insert("*".to_owned());
    }
    for (package, settings) in profile.get("package").and_then(Value::as_table).into_iter().flatten() {
        let Some(level) = settings.get("opt-level") else { continue };
        if level.as_integer() == Some(3) {
            packages.remove(package);
        } else {
            packages.insert(package.clone());
        }
    }
    packages
}

/// The crates that run during a measurement, and their libraries.
fn measured_packages() -> BTreeSet<String> {
    let mut packages = BTreeSet::from(INDIRECT_LIBRARIES.map(str::to_owned));
    for folder in ["core", "protocols", "backends", "apps"] {
        for entry in fs::read_dir(Path::new(ROOT).join("crates").join(folder)).expect("a folder") {
            let directory = entry.expect("an entry").path();
            if UNMEASURED_CRATES.iter().any(|name| directory.ends_with(name)) {
                continue;
            }
            let manifest = manifest(&directory);
            packages.insert(manifest["package"]["name"].as_str().expect("a name").to_owned());
            let targets =
                manifest.get("target").and_then(Value::as_table).into_iter().flat_map(Table::values);
            let tables =
                targets.filter_map(|target| target.get("dependencies")).chain(manifest.get("dependencies"));
            let dependencies = tables.flat_map(|table| table.as_table().expect("a table").keys());
            packages.extend(dependencies.filter(|name| !name.starts_with("rumormill")).cloned());
        }
    }

    packages.retain(|name| !UNMEASURED_LIBRARIES.contains(&name.as_str()));
    packages
}

#[test]
fn release_profile_fully_optimizes_measured_code() {
    let measured = measured_packages();
    for package in lowered(&manifest(Path::new(ROOT))["profile"], "release") {
        assert!(package != "*", "[profile.release] lowers {package}");
        assert!(!measured.contains(&package), "[profile.release] lowers {package}");
    }
}

#[test]
fn dist_profile_fully_optimizes_all_packages() {
    let packages = lowered(&manifest(Path::new(ROOT))["profile"], "dist");
    assert!(packages.is_empty(), "set these to level 3 in [profile.dist.package]: {packages:?}");
}
