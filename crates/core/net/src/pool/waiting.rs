//! Buffers messages while a connection is being established.

use std::collections::VecDeque;

use smart_default::SmartDefault;

/// A bounded queue that drops its oldest messages on overflow.
#[derive(Debug, SmartDefault)]
pub(crate) struct WaitingMessages<M> {
    messages: VecDeque<(usize, M)>,
    bytes: usize,
}

impl<M> WaitingMessages<M> {
    /// Adds a message and returns how many were dropped. The new one is always kept, even if it alone exceeds
    /// `max_bytes`.
    pub(crate) fn push(&mut self, bytes: usize, message: M, max_messages: usize, max_bytes: usize) -> u64 {
        self.messages.push_back((bytes, message));
        self.bytes += bytes;
        let mut dropped = 0;
        while self.messages.len() > 1 && (self.messages.len() > max_messages || self.bytes > max_bytes) {
            self.pop();
            dropped += 1;
        }
        dropped
    }

    pub(crate) fn pop(&mut self) -> Option<M> {
        let (bytes, message) = self.messages.pop_front()?;
        self.bytes -= bytes;
        Some(message)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    /// Drops all messages and returns how many there were.
    pub(crate) fn clear(&mut self) -> u64 {
        let dropped = self.messages.len() as u64;
        *self = Self::default();
        dropped
    }
}
