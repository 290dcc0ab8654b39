//! The types that all protocols, backends and measurements share.
//!
//! Read [`Protocol`] first. A protocol is a state machine without I/O, clock or global randomness, and its
//! documentation explains how a backend drives it. [`Wire`] defines how messages are encoded. With [`ProtocolSpec`], a
//! protocol states its name, settings, limits and memory.

mod any_node;
mod any_spec;
mod cause;
mod command;
mod configs;
mod delay_queue;
mod event;
mod footprint;
mod id;
mod ip;
mod link_config;
mod node_kind;
mod node_set;
mod output;
mod parse;
mod printable;
mod protocol;
mod random;
mod serde_message;
mod settings;
mod spec;
mod stored;
mod sync;
pub mod text;
mod time;
mod unit;
pub mod units;
mod unreported;
mod view;
mod wire;

pub use any_node::{AnyMessage, AnyNode, AnyProtocol, BoxedMessage, MakeNode, make_nodes};
pub use any_spec::{AnySpec, NodeSetup, spec};
pub use cause::Cause;
pub use command::{
    Command, Contact, Entry, Key, MAX_KEY_BYTES, MAX_PROPOSAL_BYTES, MAX_VALUE_BYTES, SHARED_KEY_PREFIX, Tag,
    Value, WarmBoot, is_shared,
};
pub use configs::Configs;
pub use delay_queue::DelayQueue;
pub use event::{Dot, Event, RejectReason};
pub use footprint::{Footprint, PacketRates, StateExchange};
pub use id::{NodeId, WIRE_ID_BYTES, ZONES_MAX, mix, rank};
pub use ip::{IpVersion, UnknownIpVersion};
pub use link_config::{BACKLOG_BYTES, LinkConfig, idle_connections};
pub use node_kind::{NodeKind, RECIPE_SUFFIX};
pub use node_set::NodeSet;
pub use output::{Channel, LinkEvent, Output, Transport};
pub use parse::{
    ParseNumberError, parse_bytes, parse_bytes_per_second, parse_count, parse_fraction, parse_number, whole,
};
pub use printable::{is_hidden, printable, printable_lines};
pub use protocol::{DriverFailure, DriverFailureKind, ExternalDriver, Protocol, Start};
/// Methods that draw numbers from [`Random`].
pub use rand::RngExt;
pub use random::{Purpose, Random, generator, stream};
pub use serde_message::{Identity, SerdeMessage};
pub use settings::{
    Declaration, Declared, Preset, ProtocolTraits, Range, Resolved, Scope, Setting, SettingConflict,
    SettingType, SettingValue, Settings,
};
pub use spec::{ClusterShape, LIBRARY, ProtocolSpec, Unsupported};
pub use stored::{KeyExpiry, StoredContent};
pub use sync::SyncTraits;
pub use time::Time;
pub use unit::Unit;
pub use unreported::Unreported;
pub use view::{Counter, Queues, Status, View};
pub use wire::{
    DecodeError, Length, MAX_MESSAGE_BYTES, Reader, Sink, Sizes, Wire, length, put_address, put_bytes,
    put_varint, varint_len,
};
