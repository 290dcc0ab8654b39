//! Locates this process's control groups in cgroup v1 or v2.
//!
//! `sysinfo` only reads the root group, so it would miss the limits of a Slurm job or systemd unit.

use std::{
    fs,
    path::{Path, PathBuf},
};

use procfs_core::{FromRead, ProcessCGroups};

/// The directories of all groups whose `controller` may limit this process.
pub(super) fn directories(controller: &str) -> Vec<PathBuf> {
    let Ok(groups) = ProcessCGroups::from_file("/proc/self/cgroup") else { return Vec::new() };
    directories_below(Path::new("/sys/fs/cgroup"), &groups, controller)
}

/// The directories of `groups` and their ancestors.
pub(super) fn directories_below(mount: &Path, groups: &ProcessCGroups, controller: &str) -> Vec<PathBuf> {
    let mut directories = Vec::new();
    for group in &groups.0 {
        let root = match group.hierarchy {
            0 => mount.to_owned(),
            _ if group.controllers.iter().any(|name| name == controller) => mount.join(controller),
            _ => continue,
        };
        let path = Path::new(group.pathname.trim_start_matches('/'));
        directories.extend(path.ancestors().map(|ancestor| root.join(ancestor)));
    }
    directories
}

/// Reads one counter from a file such as `cpu.stat`.
pub(super) fn counter(file: &Path, name: &str) -> Option<u64> {
    let text = fs::read_to_string(file).ok()?;
    text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
}
