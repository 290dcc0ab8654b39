//! A mock protocol controlled by the test.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard},
};

use rumormill_protocol::{
    Command, ConnectionEvent, DecodeError, MessageSizes, NodeId, Output, Protocol, StartParams, Status, Time,
    View, Wire,
};

/// A protocol that produces the given outputs and records its inputs.
pub(crate) struct Scripted {
    script: Script,
}

/// Lets a test set the outputs of a scripted protocol and read its inputs.
#[derive(Clone, Default)]
pub(crate) struct Script(Arc<Mutex<Queues>>);

#[derive(Default)]
struct Queues {
    outputs: VecDeque<Output<Note>>,
    inputs: Vec<(Time, Input)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Input {
    Link(NodeId, ConnectionEvent),
    Note(NodeId, Note),
}

/// An opaque message. Decoding fails if it starts with 0xff.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Note(pub(crate) Vec<u8>);

impl Script {
    pub(crate) fn push_outputs(&self, outputs: impl IntoIterator<Item = Output<Note>>) {
        self.queues().outputs.extend(outputs);
    }

    pub(crate) fn inputs(&self) -> Vec<(Time, Input)> {
        self.queues().inputs.clone()
    }

    fn queues(&self) -> MutexGuard<'_, Queues> {
        self.0.lock().expect("no test panics while it holds the lock")
    }
}

impl Protocol for Scripted {
    type Config = Script;
    type Message = Note;

    fn new(config: &Script, _: &StartParams, _: Time) -> Self {
        Self { script: config.clone() }
    }

    fn handle_message(&mut self, now: Time, from: NodeId, message: Note) {
        self.script.queues().inputs.push((now, Input::Note(from, message)));
    }

    fn handle_connection_event(&mut self, now: Time, peer: NodeId, link: ConnectionEvent) {
        self.script.queues().inputs.push((now, Input::Link(peer, link)));
    }

    fn handle_timeout(&mut self, _: Time) {}

    fn handle_command(&mut self, _: Time, _: Command) {}

    fn poll_output(&mut self) -> Option<Output<Note>> {
        self.script.queues().outputs.pop_front()
    }

    fn poll_timeout(&self) -> Option<Time> {
        None
    }

    fn view(&self) -> &dyn View {
        self
    }
}

impl View for Scripted {
    fn status(&self, _: NodeId) -> Status {
        Status::Unknown
    }

    fn generation_of(&self, _: NodeId) -> u32 {
        0
    }

    fn alive(&self) -> usize {
        1
    }

    fn version(&self, _: NodeId) -> u64 {
        0
    }
}

impl Wire for Note {
    fn encode(&self, out: &mut Vec<u8>) -> MessageSizes {
        out.extend_from_slice(&self.0);
        MessageSizes { payload: self.0.len(), compressed: self.0.len() }
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        if bytes.first() == Some(&0xff) { Err(DecodeError::Tag(0xff)) } else { Ok(Self(bytes.to_vec())) }
    }
}
