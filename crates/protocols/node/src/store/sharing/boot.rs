//! Precomputed data for a warm boot, where nodes start with converged membership and state.

use std::{
    net::SocketAddr,
    sync::{Arc, OnceLock},
};

use rumormill_protocol::{Entry, NodeId, WarmBoot, is_multi_writer};

use super::writer_log::WriterLog;
use crate::{
    member_state::{MemberState, state_hash},
    store::{
        key_index::WarmBootItems,
        sizes::{DigestTotals, LogSummary, WarmBootPage},
    },
    util::mix2,
};

/// A [`WarmBoot`] and the values derived from it, which are the same for every node.
#[derive(Debug)]
pub(crate) struct WarmBootState {
    pub(crate) warm: Arc<WarmBoot>,
    /// Hash of the initial member list and its writes. Nodes with equal hashes can refer to members by index.
    pub(crate) initial_members_hash: u64,
    /// Hash of a member table in which all initial members are alive in their first incarnation.
    pub(crate) members_hash: u64,
    /// Hash of all writes.
    pub(crate) state_hash: u64,
    /// Whether any key is shared.
    pub(crate) has_shared_keys: bool,
    /// Indexed by writer.
    pub(super) logs: Box<[LogSummary]>,
    /// The logs that have been sent, indexed by writer.
    shared_logs: Box<[OnceLock<Arc<WriterLog>>]>,
    /// The state split into message-sized pages.
    pages: OnceLock<Vec<WarmBootPage>>,
    /// The last element stands for all later writers.
    page_by_writer: OnceLock<Vec<u32>>,
    /// The versions of all writers, indexed by writer.
    versions: OnceLock<Vec<(NodeId, u64)>>,
    digest: OnceLock<DigestTotals>,
    items: OnceLock<Arc<WarmBootItems>>,
}

impl WarmBootState {
    pub(crate) fn new(warm: &Arc<WarmBoot>) -> Self {
        let alive = MemberState::first_of_generation(0);
        let members = warm.members.iter().map(|contact| state_hash(contact.id, alive));

        let writers = warm.entries.last().map_or(0, |entry| entry.dot.writer.0 + 1);
        let logs: Box<[_]> = (0..writers).map(|writer| LogSummary::of(warm.log(NodeId(writer)))).collect();
        let state_hash = logs.iter().map(|log| log.state_hash).fold(0, u64::wrapping_add);

        Self {
            warm: Arc::clone(warm),
            initial_members_hash: mix2(initial_members_hash(warm), state_hash),
            members_hash: members.fold(0, u64::wrapping_add),
            state_hash,
            has_shared_keys: warm.entries.iter().any(|entry| is_multi_writer(&entry.key)),
            shared_logs: logs.iter().map(|_| OnceLock::new()).collect(),
            logs,
            pages: OnceLock::new(),
            page_by_writer: OnceLock::new(),
            versions: OnceLock::new(),
            digest: OnceLock::new(),
            items: OnceLock::new(),
        }
    }

    pub(crate) fn initial_count(&self) -> usize {
        self.warm.members.len()
    }

    /// Returns the log of a writer that has one, in the form that messages and other nodes can share.
    pub(super) fn shared_log(
        &self,
        writer: NodeId,
        intern: impl FnOnce(Vec<Entry>) -> Arc<WriterLog>,
    ) -> &Arc<WriterLog> {
        self.shared_logs[writer.index()].get_or_init(|| intern(self.warm.log(writer).to_vec()))
    }

    pub(crate) fn pages(&self) -> &[WarmBootPage] {
        self.pages.get_or_init(|| WarmBootPage::all(&self.warm))
    }

    /// The index of the page with a writer's log.
    #[inline]
    pub(super) fn page_of(&self, writer: NodeId) -> usize {
        let pages = self.page_by_writer.get_or_init(|| {
            let page_of = |writer| self.pages().partition_point(|page| page.end.index() <= writer) as u32;
            (0..=self.logs.len()).map(page_of).collect()
        });
        pages[writer.index().min(self.logs.len())] as usize
    }

    pub(crate) fn items(&self) -> Arc<WarmBootItems> {
        Arc::clone(self.items.get_or_init(|| Arc::new(WarmBootItems::new(&self.warm.entries))))
    }

    pub(super) fn versions(&self) -> &[(NodeId, u64)] {
        self.versions.get_or_init(|| (0..).map(NodeId).zip(self.logs.iter().map(|log| log.version)).collect())
    }

    pub(super) fn digest(&self) -> &DigestTotals {
        self.digest.get_or_init(|| {
            let versions = self.versions().iter().filter(|(_, version)| *version > 0);
            DigestTotals::new(&Vec::from_iter(versions.copied()))
        })
    }
}

fn initial_members_hash(warm: &WarmBoot) -> u64 {
    warm.members.iter().fold(warm.members.len() as u64, |hash, contact| {
        let ip = match contact.address {
            SocketAddr::V4(v4) => u64::from(v4.ip().to_bits()),
            SocketAddr::V6(v6) => mix2(v6.ip().to_bits() as u64, (v6.ip().to_bits() >> 64) as u64),
        };
        mix2(hash ^ u64::from(contact.id.0), ip ^ (u64::from(contact.address.port()) << 48))
    })
}
