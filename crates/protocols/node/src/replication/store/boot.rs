use std::{
    net::SocketAddr,
    sync::{Arc, OnceLock},
};

use rumormill_protocol::{NodeId, WarmBoot, is_shared};

use super::{state_page::BootPage, version_list::BootVersions, writer_log::run_bytes_max};
use crate::{
    membership::{MemberState, state_hash},
    util::{mix2, writes_hash},
};

/// A warm boot, and what nodes compute from it. The result is the same at all nodes.
#[derive(Debug)]
pub(crate) struct BootState {
    pub(crate) warm: Arc<WarmBoot>,
    /// Hash of the roster and its writes. Two nodes with equal hashes may name members by index.
    pub(crate) roster_hash: u64,
    /// Hash of a member table in which all members of the roster are alive in their first incarnation.
    pub(crate) members_hash: u64,
    /// Hash of all writes.
    pub(crate) state_hash: u64,
    /// Whether any key is shared.
    pub(crate) has_shared_keys: bool,
    /// The division of the state into messages. Computed on demand, like the digest.
    pages: OnceLock<Vec<BootPage>>,
    /// By writer number, the greatest length of its log on the wire.
    log_bytes_max: OnceLock<Vec<usize>>,
    /// The versions of all writers.
    digest: OnceLock<BootVersions>,
}

impl BootState {
    pub(crate) fn new(warm: &Arc<WarmBoot>) -> Self {
        let alive = MemberState::first_of_generation(0);
        let members = warm.roster.iter().map(|contact| state_hash(contact.id, alive));
        let state_hash = writes_hash(&warm.entries);
        Self {
            warm: Arc::clone(warm),
            roster_hash: mix2(roster_hash(warm), state_hash),
            members_hash: members.fold(0, u64::wrapping_add),
            state_hash,
            has_shared_keys: warm.entries.iter().any(|entry| is_shared(&entry.key)),
            pages: OnceLock::new(),
            log_bytes_max: OnceLock::new(),
            digest: OnceLock::new(),
        }
    }

    /// The number of members in the roster.
    pub(crate) fn roster_len(&self) -> usize {
        self.warm.roster.len()
    }

    pub(crate) fn pages(&self) -> &[BootPage] {
        self.pages.get_or_init(|| BootPage::all(&self.warm))
    }

    /// The greatest length of a writer's log on the wire.
    pub(super) fn log_bytes_max(&self, writer: NodeId) -> usize {
        let lengths = self.log_bytes_max.get_or_init(|| {
            (0..self.writer_numbers() as u32)
                .map(|number| run_bytes_max(self.warm.log(NodeId(number))))
                .collect()
        });
        lengths.get(writer.index()).copied().unwrap_or(0)
    }

    /// The greatest number of a writer in the warm boot plus one.
    pub(crate) fn writer_numbers(&self) -> usize {
        self.warm.entries.last().map_or(0, |entry| entry.dot.writer.index() + 1)
    }

    pub(crate) fn digest(&self) -> &BootVersions {
        self.digest.get_or_init(|| BootVersions::from_warm_boot(&self.warm))
    }
}

fn roster_hash(warm: &WarmBoot) -> u64 {
    warm.roster.iter().fold(warm.roster.len() as u64, |hash, contact| {
        let ip = match contact.address {
            SocketAddr::V4(v4) => u64::from(v4.ip().to_bits()),
            SocketAddr::V6(v6) => mix2(v6.ip().to_bits() as u64, (v6.ip().to_bits() >> 64) as u64),
        };
        mix2(hash ^ u64::from(contact.id.0), ip ^ (u64::from(contact.address.port()) << 48))
    })
}
