//! The recent logs of each writer, stored once per process.
//!
//! Nearly all nodes pass through the same logs, so a node only needs a one-byte position for each writer. A history
//! never changes what it has stored, which lets threads and snapshots read it without locks. Once it is full,
//! nodes move to a new one, and the last to leave frees it.

use std::{
    num::NonZeroU8,
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering::Relaxed},
    },
};

use parking_lot::Mutex;
use rumormill_protocol::{Entry, NodeId};

use super::writer_log::WriterLog;
use crate::{store::sizes::LogSummary, util::limits::MAX_MEMBERS};

/// A writer's steps count from 1. A node without a position has the writer's log from the warm boot.
pub(super) type Position = NonZeroU8;

/// Maximum number of steps per writer.
const MAX_STEPS: usize = 16;

/// A writer gets no more steps once they hold this much memory, because they keep overwritten values alive.
const MAX_WRITER_BYTES: usize = 16 * 1024;

/// Steps are allocated for this many writers at a time, and those blocks for a group of writers.
const BLOCK_WRITERS: usize = 64;
const GROUP_WRITERS: usize = 1_024;

/// [`Step::previous`] until a node reaches the step with a single write.
const UNLINKED: u8 = u8::MAX;

/// The same step of consecutive writers.
#[derive(Debug)]
struct Block {
    steps: [OnceLock<Step>; BLOCK_WRITERS],
    /// Copies of the steps' versions. A digest reads all of them, which takes a tenth of the cache lines here.
    versions: [AtomicU64; BLOCK_WRITERS],
}

type Group = [OnceLock<Box<Block>>; MAX_STEPS * GROUP_WRITERS / BLOCK_WRITERS];

/// Hands out a process's latest history.
#[derive(Clone, Debug, Default)]
pub(crate) struct Histories(Arc<Mutex<Weak<History>>>);

#[derive(Debug)]
pub(crate) struct History {
    groups: Box<[OnceLock<Box<Group>>]>,
    histories: Histories,
    is_replaced: AtomicBool,
}

/// One log of a writer, with copies of what nodes read most often. That saves them two cache misses.
#[derive(Debug)]
pub(super) struct Step {
    pub(super) log: Arc<WriterLog>,
    pub(super) summary: LogSummary,
    pub(super) last_write: Option<Entry>,
    /// The position from which the last write leads here, where 0 is the warm boot.
    previous: AtomicU8,
}

impl Histories {
    pub(crate) fn latest(&self) -> Arc<History> {
        let mut latest = self.0.lock();
        latest.upgrade().filter(|history| !history.is_replaced()).unwrap_or_else(|| {
            let history = Arc::new(History {
                groups: (0..MAX_MEMBERS / GROUP_WRITERS).map(|_| OnceLock::new()).collect(),
                histories: self.clone(),
                is_replaced: AtomicBool::new(false),
            });
            *latest = Arc::downgrade(&history);
            history
        })
    }
}

impl History {
    #[inline]
    pub(super) fn step(&self, writer: NodeId, position: Position) -> Option<&Step> {
        self.block(writer, position)?.steps[writer.index() % BLOCK_WRITERS].get()
    }

    /// Returns the version of a step that exists.
    #[inline]
    pub(super) fn version(&self, writer: NodeId, position: Position) -> Option<u64> {
        Some(self.block(writer, position)?.versions[writer.index() % BLOCK_WRITERS].load(Relaxed))
    }

    #[inline]
    fn block(&self, writer: NodeId, position: Position) -> Option<&Block> {
        let group = self.groups.get(writer.index() / GROUP_WRITERS)?.get()?;
        group.get(block_index(writer, position))?.get().map(Box::as_ref)
    }

    /// Returns the step that one write leads to from `position`, if a node has taken it.
    #[inline]
    pub(super) fn next(&self, writer: NodeId, position: Option<Position>) -> Option<(Position, &Step)> {
        let mut later = positions_after(position).map_while(|later| Some((later, self.step(writer, later)?)));
        later.find(|(_, step)| step.follows(position))
    }

    /// Returns the position of this very log, after adding it if it is new and the writer has room.
    pub(super) fn intern(&self, writer: NodeId, log: &Arc<WriterLog>) -> Option<Position> {
        let hint = Position::new(log.position_hint.load(Relaxed));
        if hint.and_then(|hint| self.step(writer, hint)).is_some_and(|step| Arc::ptr_eq(&step.log, log)) {
            return hint;
        }

        let group = self.groups.get(writer.index() / GROUP_WRITERS)?.get_or_init(empty_group);
        let mut held_bytes = 0;
        for position in positions_after(None) {
            let block = group[block_index(writer, position)].get_or_init(Block::empty);
            let index = writer.index() % BLOCK_WRITERS;
            let step = block.steps[index].get_or_init(|| {
                block.versions[index].store(log.version(), Relaxed);
                Step::new(log)
            });
            if Arc::ptr_eq(&step.log, log) {
                log.position_hint.store(position.get(), Relaxed);
                return Some(position);
            }

            held_bytes += step.held_bytes();
            if held_bytes >= MAX_WRITER_BYTES {
                break;
            }
        }
        None
    }

    /// Whether a node has given up on this history, so that the others should follow.
    #[inline]
    pub(super) fn is_replaced(&self) -> bool {
        self.is_replaced.load(Relaxed)
    }

    /// Returns the history that replaces this one.
    pub(super) fn replacement(&self) -> Arc<Self> {
        self.is_replaced.store(true, Relaxed);
        self.histories.latest()
    }
}

impl Block {
    fn empty() -> Box<Self> {
        Box::new(Self {
            steps: [const { OnceLock::new() }; BLOCK_WRITERS],
            versions: [const { AtomicU64::new(0) }; BLOCK_WRITERS],
        })
    }
}

impl Step {
    fn new(log: &Arc<WriterLog>) -> Self {
        Self {
            log: Arc::clone(log),
            summary: log.summary(),
            last_write: log.last().cloned(),
            previous: AtomicU8::new(UNLINKED),
        }
    }

    /// Whether applying the last write at `position` is known to lead here.
    #[inline]
    pub(super) fn follows(&self, position: Option<Position>) -> bool {
        self.previous.load(Relaxed) == number_of(position)
    }

    /// Records that applying the last write at `position` leads here.
    pub(super) fn link_from(&self, position: Option<Position>) {
        self.previous.store(number_of(position), Relaxed);
    }

    /// The memory that this step doesn't share with the previous one.
    fn held_bytes(&self) -> usize {
        let value_bytes = self.last_write.as_ref().map_or(0, |write| write.value.len());
        size_of::<WriterLog>() + self.log.len() * size_of::<Entry>() + value_bytes
    }
}

#[inline]
pub(super) fn number_of(position: Option<Position>) -> u8 {
    position.map_or(0, Position::get)
}

#[inline]
fn positions_after(position: Option<Position>) -> impl Iterator<Item = Position> {
    (number_of(position) + 1..MAX_STEPS as u8 + 1).filter_map(Position::new)
}

#[inline]
fn block_index(writer: NodeId, position: Position) -> usize {
    writer.index() % GROUP_WRITERS / BLOCK_WRITERS * MAX_STEPS + usize::from(position.get() - 1)
}

fn empty_group() -> Box<Group> {
    Box::new([const { OnceLock::new() }; _])
}
