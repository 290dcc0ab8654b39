//! Sends and receives messages on a single QUIC connection.

use std::{collections::VecDeque, slice, time::Instant};

use bytes::Bytes;
use quinn_proto::{Dir, StreamEvent, StreamId, VarInt, WriteError};
use rumormill_protocol::{BACKLOG_BYTES, Channel, MessageCategory, NodeId, Time};

use crate::{
    pool::CloseReason,
    quic::{
        frame::{FrameReader, frame},
        unsent::UnsentMessages,
    },
};

/// How many malformed messages we tolerate before closing the connection.
const MAX_MALFORMED: u32 = 100;

/// A QUIC connection with one long-lived message stream in each direction.
pub(crate) struct Connection {
    pub(crate) quic: quinn_proto::Connection,
    pub(crate) state: QuicState,
    /// For outgoing connections, the deadline for the peer's `HANDSHAKE_DONE`.
    pub(crate) confirm_by: Option<Time>,
    pub(crate) unsent: UnsentMessages,
    outgoing: Option<StreamId>,
    backlog: VecDeque<Bytes>,
    backlog_bytes: usize,
    incoming: Option<StreamId>,
    readable: bool,
    reader: FrameReader,
    malformed: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QuicState {
    /// An outgoing handshake, whose timeout is managed by the connection pool.
    Dialing(NodeId),
    /// An incoming handshake, which must complete by this deadline.
    Accepting(Time),
    /// Established with this peer.
    Up(NodeId),
    /// Closed, but retained until QUIC has finished draining.
    Closed,
}

/// The outcome of [`Connection::receive`].
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Received {
    pub(crate) has_messages: bool,
    /// Whether a flow control update needs to be sent.
    pub(crate) should_transmit: bool,
}

impl Connection {
    pub(crate) fn new(quic: quinn_proto::Connection, state: QuicState) -> Self {
        Self {
            quic,
            state,
            confirm_by: None,
            unsent: UnsentMessages::default(),
            outgoing: None,
            backlog: VecDeque::new(),
            backlog_bytes: 0,
            incoming: None,
            readable: false,
            reader: FrameReader::default(),
            malformed: 0,
        }
    }

    /// Returns the handshake deadline, if any, after clearing `confirm_by` if the peer has confirmed.
    pub(crate) fn refresh_deadline(&mut self) -> Option<Time> {
        if self.confirm_by.is_some() && self.quic.stats().frame_rx.handshake_done > 0 {
            self.confirm_by = None;
        }

        match self.state {
            QuicState::Accepting(deadline) => Some(deadline),
            QuicState::Up(_) => self.confirm_by,
            QuicState::Dialing(_) | QuicState::Closed => None,
        }
    }

    /// Queues a message for sending.
    ///
    /// Datagrams are never retransmitted, and under congestion the oldest unsent ones are dropped. Those too
    /// large for a packet fall back to the stream.
    ///
    /// # Errors
    /// On error, the caller must close the connection with the returned reason.
    pub(crate) fn send(
        &mut self,
        channel: Channel,
        category: MessageCategory,
        message: &[u8],
    ) -> Result<(), CloseReason> {
        let datagram = channel == Channel::Datagram
            && self.quic.datagrams().max_size().is_some_and(|max| message.len() <= max)
            && self.quic.datagrams().send(Bytes::copy_from_slice(message), true).is_ok();
        if datagram {
            self.unsent.push_datagram(category, message.len());
            return Ok(());
        }

        self.unsent.push(category, message.len());
        let framed = frame(message);
        self.backlog_bytes += framed.len();
        self.backlog.push_back(framed);
        self.flush()?;

        // A reliable stream can't skip messages, so the only way to shed load is to close the connection.
        if self.backlog_bytes > BACKLOG_BYTES { Err(CloseReason::Overflow) } else { Ok(()) }
    }

    /// Writes the backlog to the stream until flow control blocks it.
    ///
    /// # Errors
    /// If the peer stopped the stream.
    fn flush(&mut self) -> Result<(), CloseReason> {
        while let Some(front) = self.backlog.front_mut() {
            let Some(stream) = self.outgoing.or_else(|| self.quic.streams().open(Dir::Uni)) else {
                return Ok(());
            };
            self.outgoing = Some(stream);

            match self.quic.send_stream(stream).write_chunks(slice::from_mut(front)) {
                Ok(written) => {
                    self.backlog_bytes -= written.bytes;
                    if front.is_empty() {
                        self.backlog.pop_front();
                    }
                }
                Err(WriteError::Blocked) => return Ok(()),
                Err(WriteError::Stopped(_) | WriteError::ClosedStream) => return Err(CloseReason::Violation),
            }
        }

        Ok(())
    }

    /// Handles a stream event, returning whether there may be more to transmit.
    ///
    /// # Errors
    /// If the peer stopped our stream.
    pub(crate) fn handle_stream(&mut self, event: &StreamEvent) -> Result<bool, CloseReason> {
        match event {
            StreamEvent::Opened { .. } | StreamEvent::Readable { .. } => {
                self.readable = true;
                Ok(false)
            }
            StreamEvent::Writable { .. } | StreamEvent::Available { .. } => self.flush().map(|()| true),
            StreamEvent::Stopped { .. } | StreamEvent::Finished { .. } => Err(CloseReason::Violation),
        }
    }

    /// Delivers all messages that have arrived. `deliver` returns whether the message was valid.
    ///
    /// # Errors
    /// If the peer violated the protocol.
    pub(crate) fn receive(
        &mut self,
        mut deliver: impl FnMut(Bytes) -> bool,
    ) -> Result<Received, CloseReason> {
        let mut received = Received::default();
        let mut malformed = 0;
        let mut deliver = |message| {
            received.has_messages = true;
            let is_valid = deliver(message);
            if !is_valid {
                malformed += 1;
            }
        };

        while let Some(datagram) = self.quic.datagrams().recv() {
            deliver(datagram);
        }
        if std::mem::take(&mut self.readable) {
            received.should_transmit = self.read_stream(&mut deliver)?;
        }

        self.malformed += malformed;
        if self.malformed > MAX_MALFORMED { Err(CloseReason::Violation) } else { Ok(received) }
    }

    /// Returns whether a flow control update needs to be sent.
    fn read_stream(&mut self, deliver: &mut impl FnMut(Bytes)) -> Result<bool, CloseReason> {
        if self.incoming.is_none() {
            self.incoming = self.quic.streams().accept(Dir::Uni);
        }
        let Some(stream) = self.incoming else { return Ok(false) };
        let mut stream = self.quic.recv_stream(stream);
        let mut chunks = stream.read(true).map_err(|_| CloseReason::Violation)?;

        loop {
            match chunks.next(usize::MAX) {
                Ok(Some(mut chunk)) => {
                    while let Some(message) =
                        self.reader.read(&mut chunk.bytes).map_err(|_| CloseReason::Violation)?
                    {
                        deliver(message);
                    }
                }
                Err(quinn_proto::ReadError::Blocked) => break,
                // A stream must stay open as long as its connection.
                Ok(None) | Err(quinn_proto::ReadError::Reset(_)) => return Err(CloseReason::Violation),
            }
        }

        Ok(chunks.finalize().should_transmit())
    }

    /// Closes the connection. The close packet still has to be sent.
    pub(crate) fn close(&mut self, now: Instant, reason: CloseReason) {
        self.state = QuicState::Closed;
        self.backlog = VecDeque::new();
        self.backlog_bytes = 0;
        self.quic.close(now, VarInt::from_u32(reason as u32), Bytes::new());
    }
}
