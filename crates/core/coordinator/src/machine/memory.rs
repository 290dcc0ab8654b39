//! The machine's memory, and the limits on this process's use of it.

use std::{hint::black_box, path::Path};

use procfs_core::{FromRead, process::StatM};
use rustix::{
    param::page_size,
    process::{Resource, getrlimit},
};
use sysinfo::System;

use super::{cgroup, kernel::read_number};

const STATM: &str = "/proc/self/statm";

/// The memory that we assume is available if the system doesn't report it: half of a small laptop's.
pub(super) const ASSUMED_AVAILABLE_BYTES: u64 = 4_000_000_000;

/// The allocator reserves address space in blocks of this size, so the rest of a limit is of little use.
const ARENA_BYTES: u64 = 128 << 20;

/// Free address space counts if it has gaps of this size.
const PROBE_BYTES: usize = 8 << 20;

/// Once no further arena fits, the allocator maps each page by itself, and address space goes much faster than memory.
const SPARE_ADDRESS_BYTES: u64 = 32 << 20;

/// The machine's current memory figures, or `None` if the system doesn't report them.
pub(super) fn figures() -> Option<System> {
    let mut system = System::new().ok()?;
    system.refresh_memory();
    (system.total_memory() > 0).then_some(system)
}

/// How much more memory this process can use without swapping or exceeding a cgroup limit or `ulimit -v`.
pub(super) fn available_bytes() -> Option<u64> {
    available_bytes_within(address_space_headroom_bytes())
}

/// Whether this process can allocate and use this much more.
pub(super) fn has_room_for(bytes: u64) -> bool {
    available_bytes_within(None).is_none_or(|available_bytes| available_bytes >= bytes)
        && has_address_space(bytes)
}

/// The memory that this process occupies, if the system reports it. This is cheap to read.
pub(super) fn resident_bytes() -> Option<u64> {
    Some(StatM::from_file(STATM).ok()?.resident * page_size() as u64)
}

fn available_bytes_within(limit_bytes: Option<u64>) -> Option<u64> {
    // On macOS, `available_memory` includes pages that other programs are using.
    let machine = figures().map(|system| system.total_memory().saturating_sub(system.used_memory()));
    let groups = cgroup::directories("memory");
    let headrooms = groups.iter().filter_map(|group| cgroup_headroom_bytes(group));
    tightest(machine, headrooms.chain(limit_bytes).min().unwrap_or(u64::MAX))
}

fn tightest(machine_bytes: Option<u64>, headroom_bytes: u64) -> Option<u64> {
    match machine_bytes {
        Some(machine_bytes) => Some(machine_bytes.min(headroom_bytes)),
        // A generous limit doesn't prove that the machine has that much.
        None => (headroom_bytes < ASSUMED_AVAILABLE_BYTES).then_some(headroom_bytes),
    }
}

/// Of the writable memory, only the resident part counts, because the allocator has reserved the rest for later. The
/// other mappings count in full: the code, and the 64 MB that glibc reserves for each thread that calls `malloc`.
fn address_space_headroom_bytes() -> Option<u64> {
    let limit_bytes = getrlimit(Resource::As).current?;
    let used_pages = StatM::from_file(STATM).map_or(0, |pages| {
        pages.size.saturating_sub(pages.data) + pages.resident.saturating_sub(pages.shared)
    });
    let used_bytes = used_pages * page_size() as u64;
    Some(limit_bytes.saturating_sub(used_bytes + ARENA_BYTES))
}

/// Whether `ulimit -v` applies, which a process can reach without using more memory.
pub(super) fn has_address_limit() -> bool {
    getrlimit(Resource::As).current.is_some()
}

/// Whether `ulimit -v` lets us allocate this much. Only the allocator knows how much of its address space is free.
fn has_address_space(bytes: u64) -> bool {
    if !has_address_limit() {
        return true;
    }

    let mut pieces = Vec::new();
    for _ in 0..(bytes + SPARE_ADDRESS_BYTES).div_ceil(PROBE_BYTES as u64) {
        let mut piece = Vec::<u8>::new();
        if piece.try_reserve_exact(PROBE_BYTES).is_err() {
            return false;
        }
        pieces.push(black_box(piece));
    }
    true
}

/// The page cache is reclaimable, so it counts as free.
fn cgroup_headroom_bytes(group: &Path) -> Option<u64> {
    let (limit, used, cache) = if group.join("memory.max").exists() {
        ("memory.max", "memory.current", ["active_file", "inactive_file"])
    } else {
        ("memory.limit_in_bytes", "memory.usage_in_bytes", ["total_active_file", "total_inactive_file"])
    };

    // Without a limit, the file contains "max" or a number larger than any memory.
    let limit_bytes = read_number(group.join(limit))?;
    let used_bytes = read_number(group.join(used))?;
    let cache_bytes = cache.iter().filter_map(|name| cgroup::counter(&group.join("memory.stat"), name)).sum();
    Some(limit_bytes.saturating_sub(used_bytes.saturating_sub(cache_bytes)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn a_limit_never_raises_the_available_memory() {
        assert_eq!(tightest(Some(16 << 30), 8 << 30), Some(8 << 30));
        assert_eq!(tightest(Some(16 << 30), 64 << 30), Some(16 << 30));
        assert_eq!(tightest(None, 1 << 30), Some(1 << 30));
        assert_eq!(tightest(None, 64 << 30), None);
    }

    #[test]
    fn the_page_cache_is_free_in_both_cgroup_versions() {
        let stat = "active_file 1\ninactive_file 2\nanon 4\ntotal_active_file 8\ntotal_inactive_file 16\n";
        for (limit, used, headroom) in [
            (("memory.max", "1000\n"), "memory.current", Some(903)),
            (("memory.max", "max\n"), "memory.current", None),
            (("memory.limit_in_bytes", "1000\n"), "memory.usage_in_bytes", Some(924)),
        ] {
            let group = tempfile::tempdir().expect("a temporary directory");
            assert_eq!(cgroup_headroom_bytes(group.path()), None);

            for (name, text) in [limit, (used, "100\n"), ("memory.stat", stat)] {
                fs::write(group.path().join(name), text).expect("the directory is writable");
            }
            assert_eq!(cgroup_headroom_bytes(group.path()), headroom);
        }
    }
}
