use std::{collections::VecDeque, slice, time::Instant};

use bytes::Bytes;
use quinn_proto::{Dir, StreamEvent, StreamId, VarInt, WriteError};
use rumormill_protocol::{BACKLOG_BYTES, Cause, Channel, NodeId, Time};

use crate::{
    frame::{FrameReader, frame},
    links::CloseReason,
    unsent::Unsent,
};

/// Maximum number of invalid messages on a connection. With more, the connection is closed.
const MALFORMED_MAX: u32 = 100;

/// A QUIC connection with its streams of messages.
pub(crate) struct Connection {
    pub(crate) quic: quinn_proto::Connection,
    pub(crate) stage: Stage,
    /// For dialled connections: the time limit for the peer's confirmation of the handshake.
    pub(crate) confirm_by: Option<Time>,
    pub(crate) unsent: Unsent,
    outgoing: Option<StreamId>,
    backlog: VecDeque<Bytes>,
    backlog_bytes: usize,
    incoming: Option<StreamId>,
    readable: bool,
    reader: FrameReader,
    garbage: u32,
}

/// The stage of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Dialled by this node. The connection policy sets the time limit.
    Dialing(NodeId),
    /// Accepted by this node. Has the time limit for the handshake.
    Accepting(Time),
    /// Established with this peer.
    Up(NodeId),
    /// Closed. It exists until the end of QUIC's closing period.
    Closed,
}

/// The result of reading a connection.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Received {
    /// Whether there were messages.
    pub(crate) has_messages: bool,
    /// Whether the peer must be told that it may send more.
    pub(crate) credit: bool,
}

impl Connection {
    pub(crate) fn new(quic: quinn_proto::Connection, stage: Stage) -> Self {
        Self {
            quic,
            stage,
            confirm_by: None,
            unsent: Unsent::default(),
            outgoing: None,
            backlog: VecDeque::new(),
            backlog_bytes: 0,
            incoming: None,
            readable: false,
            reader: FrameReader::default(),
            garbage: 0,
        }
    }

    /// Returns the deadline of the current stage, if there is one. Clears `confirm_by` once the peer has confirmed the handshake.
    pub(crate) fn refresh_deadline(&mut self) -> Option<Time> {
        if self.confirm_by.is_some() && self.quic.stats().frame_rx.handshake_done > 0 {
            self.confirm_by = None;
        }
        match self.stage {
            Stage::Accepting(deadline) => Some(deadline),
            Stage::Up(_) => self.confirm_by,
            Stage::Dialing(_) | Stage::Closed => None,
        }
    }

    /// Sends a message. A datagram is sent at most once. During congestion, old unsent datagrams are dropped
    /// first. A datagram that is too large for a packet uses the stream.
    ///
    /// # Errors
    /// The reason why the connection must be closed.
    pub(crate) fn send(&mut self, channel: Channel, cause: Cause, message: &[u8]) -> Result<(), CloseReason> {
        let datagram = channel == Channel::Datagram
            && self.quic.datagrams().max_size().is_some_and(|max| message.len() <= max)
            && self.quic.datagrams().send(Bytes::copy_from_slice(message), true).is_ok();
        if datagram {
            self.unsent.push_datagram(cause, message.len());
            return Ok(());
        }
        self.unsent.push(cause, message.len());
        let framed = frame(message);
        self.backlog_bytes += framed.len();
        self.backlog.push_back(framed);
        self.flush()?;
        // If the backlog overflows, close the connection, because a reliable stream must not drop single messages.
        if self.backlog_bytes > BACKLOG_BYTES { Err(CloseReason::Overflow) } else { Ok(()) }
    }

    /// Moves waiting messages into the stream as long as there is room.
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

    /// Handles an event of a stream. Returns whether there may be more to send.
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
        let mut garbage = 0;
        let mut deliver = |message| {
            received.has_messages = true;
            let is_valid = deliver(message);
            if !is_valid {
                garbage += 1;
            }
        };
        while let Some(datagram) = self.quic.datagrams().recv() {
            deliver(datagram);
        }
        if std::mem::take(&mut self.readable) {
            received.credit = self.read_stream(&mut deliver)?;
        }
        self.garbage += garbage;
        if self.garbage > MALFORMED_MAX { Err(CloseReason::Violation) } else { Ok(received) }
    }

    /// Returns whether the peer must be told that it may send more.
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
        self.stage = Stage::Closed;
        self.backlog = VecDeque::new();
        self.backlog_bytes = 0;
        self.quic.close(now, VarInt::from_u32(reason as u32), Bytes::new());
    }
}
