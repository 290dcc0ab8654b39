//! The sizes of the warm boot's pages, and running totals of the changes to each.

use std::sync::OnceLock;

use rumormill_protocol::{MessageSizes, NodeId, WarmBoot};
use smart_default::SmartDefault;

use super::writes::{LogChange, content_hash, context_id_bytes, writes_bytes, writes_bytes_max};
use crate::{
    id_encoding::{FULL_ID_BYTES, IdEncoding, member_id_bytes},
    store::sizes::writes::LogSummary,
    util::limits::CHUNK_BYTES,
};

/// The changes to each of the warm boot's pages.
#[derive(Clone, Debug)]
pub(crate) struct PageTotals {
    pub(crate) pages: Vec<PageChanges>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PageChanges {
    pub(crate) changed_logs: u32,
    /// The changed logs whose size in a message depends on the ID encoding in a different way than before, because
    /// they have causal contexts, or have appeared or vanished.
    pub(crate) irregular_logs: u32,
    /// Maximum encoded size of the changed logs, and of the warm boot's logs that they replaced.
    pub(crate) added_bytes: usize,
    pub(crate) removed_bytes: usize,
}

impl PageTotals {
    pub(crate) fn new(pages: usize) -> Self {
        Self { pages: vec![PageChanges::default(); pages] }
    }

    /// Records a change to a log of this page, which the warm boot had as `at_boot`.
    pub(crate) fn record(&mut self, page: usize, at_boot: LogSummary, change: LogChange) {
        let is_irregular = |log: LogSummary| {
            u32::from(log.has_contexts || at_boot.has_contexts || log.version == 0 || at_boot.version == 0)
        };

        let page = &mut self.pages[page];
        if change.was_changed {
            page.changed_logs -= 1;
            page.irregular_logs -= is_irregular(change.old);
            page.added_bytes -= change.old.bytes_max;
            page.removed_bytes -= at_boot.bytes_max;
        }
        if change.is_changed {
            page.changed_logs += 1;
            page.irregular_logs += is_irregular(change.new);
            page.added_bytes += change.new.bytes_max;
            page.removed_bytes += at_boot.bytes_max;
        }
    }
}

/// A page of the warm boot state, with its encoded sizes. The default is the only page of an empty state.
#[derive(Debug, SmartDefault)]
pub(crate) struct WarmBootPage {
    #[default(NodeId(0))]
    pub(crate) first: NodeId,
    #[default(NodeId(u32::MAX))]
    pub(crate) end: NodeId,
    /// Size excluding all member IDs.
    pub(crate) bytes: usize,
    /// Maximum size, including the IDs in causal contexts but not writer IDs.
    bytes_max: usize,
    /// Total size of the member IDs under [`IdEncoding::FullId`].
    full_id_bytes: usize,
    /// Total size of the member IDs under [`IdEncoding::Indexed`].
    indexed_id_bytes: usize,
    pub(crate) initial_count: u32,
    /// Whether the page mentions a member outside the initial member list.
    has_outsiders: bool,
    content_hash: OnceLock<u64>,
    /// Cached message sizes under [`IdEncoding::Indexed`].
    pub(crate) sizes: OnceLock<MessageSizes>,
}

impl WarmBootPage {
    /// Paginates a warm boot at writer boundaries. The last page extends to all higher writer IDs.
    pub(crate) fn all(warm: &WarmBoot) -> Vec<Self> {
        let initial_count = u32::try_from(warm.members.len()).unwrap_or(u32::MAX);
        let mut pages = vec![Self { initial_count, ..Self::default() }];
        for log in warm.entries.chunk_by(|previous, next| previous.dot.writer == next.dot.writer) {
            let writer = log[0].dot.writer;
            let last = pages.last_mut().expect("the list begins with one page");
            if last.bytes_max >= CHUNK_BYTES {
                last.end = writer;
                pages.push(Self { first: writer, initial_count, ..Self::default() });
            }

            let last = pages.last_mut().expect("the list begins with one page");
            last.bytes += writes_bytes(log);
            last.bytes_max += writes_bytes_max(log);
            last.full_id_bytes += FULL_ID_BYTES + context_id_bytes(IdEncoding::FullId, log);
            let short = IdEncoding::Indexed(initial_count);
            last.indexed_id_bytes += member_id_bytes(short, writer) + context_id_bytes(short, log);
            let mut mentioned = log.iter().flat_map(|entry| entry.metadata.context());
            last.has_outsiders |=
                writer.0 >= initial_count || mentioned.any(|dot| dot.writer.0 >= initial_count);
        }

        pages
    }

    /// The maximum size after these changes.
    pub(crate) const fn bytes_max_after(&self, changes: &PageChanges) -> usize {
        self.bytes_max + changes.added_bytes - changes.removed_bytes
    }

    pub(crate) fn content_hash(&self, warm: &WarmBoot) -> u64 {
        *self.content_hash.get_or_init(|| content_hash(warm.logs(self.first, self.end)))
    }

    /// Total size of the member IDs, if precomputed for this encoding.
    pub(crate) fn member_id_bytes(&self, id_encoding: IdEncoding) -> Option<usize> {
        match id_encoding {
            IdEncoding::FullId => Some(self.full_id_bytes),
            IdEncoding::Indexed(_) => self.has_indexed_ids(id_encoding).then_some(self.indexed_id_bytes),
        }
    }

    /// Whether `id_encoding` encodes every member in this page the same way as the initial member list does.
    fn has_indexed_ids(&self, id_encoding: IdEncoding) -> bool {
        matches!(
            id_encoding,
            IdEncoding::Indexed(length)
                if length == self.initial_count || length > self.initial_count && !self.has_outsiders
        )
    }
}
