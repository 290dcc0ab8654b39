//! Core traits and types shared by rumormill's protocols, backends and metrics.
//!
//! Start with [`Protocol`], a sans-I/O state machine that a backend drives in real or virtual time. [`Wire`]
//! defines how its messages are encoded, and [`ProtocolSpec`] declares its name, settings, connection limits
//! and memory footprint.

mod any_node;
mod any_spec;
mod category;
mod cluster_shape;
mod command;
mod delay_queue;
mod error;
mod event;
mod id;
mod ip;
mod link_config;
mod node_map;
mod node_set;
mod output;
mod parse;
mod protocol;
mod random;
#[doc(hidden)]
pub mod secret;
mod serde_message;
pub mod settings;
mod spec;
pub mod subject;
mod time;
mod view;
mod wire;

pub use category::MessageCategory;
pub use cluster_shape::{ClusterShape, Footprint, PacketRates};
pub use command::{
    Command, Contact, Entry, Key, MAX_KEY_BYTES, MAX_PROPOSAL_BYTES, MAX_VALUE_BYTES, Value, WarmBoot,
    WriteMetadata, is_multi_writer,
};
pub use error::{DecodeError, Error, ErrorKind};
pub use event::{Event, RejectReason};
pub use id::{Dot, NodeId};
pub use link_config::PoolConfig;
pub use output::{Channel, ConnectionEvent, Output, Transport};
pub use protocol::{Protocol, StartParams};
/// Sampling methods for [`Random`].
pub use rand::RngExt;
pub use random::{Random, seeded_rng};
pub use serde_message::{Identity, SerdeMessage};
pub use settings::{Preset, Settings};
pub use spec::ProtocolSpec;
pub use subject::{Features, Observations, Subject, SubjectKind};
pub use time::Time;
pub use view::{Counter, KeyExpiry, QueueStats, Status, StoredState, View};
pub use wire::{
    Compressible, MAX_MESSAGE_BYTES, MessageSizes, Reader, Sink, Wire, put_address, put_bytes, put_varint,
};

// For the other `rumormill-*` crates. These are not part of the public API.
#[doc(hidden)]
pub use {
    any_node::{AnyMessage, AnyNode, AnyProtocol, BoxedMessage, Configs, MakeNode, make_nodes},
    any_spec::{AnySpec, spec},
    cluster_shape::NodeSetup,
    command::SHARED_KEY_PREFIX,
    delay_queue::DelayQueue,
    error::{RuntimeFailure, RuntimeFailureKind},
    id::{MAX_ZONES, WIRE_ID_BYTES, mix, rank},
    ip::{IpVersion, UnknownIpVersion},
    link_config::{BACKLOG_BYTES, idle_connections},
    node_map::{NodeMap, extend_to},
    node_set::NodeSet,
    parse::{
        ParseNumberError, format_count, parse_bytes, parse_bytes_per_second, parse_count, parse_duration,
        parse_fraction, parse_micros, parse_number, to_integer,
    },
    protocol::ExternalRuntime,
    random::{RandomStream, derive_seed},
    settings::Declaration,
    wire::{Length, length, varint_len},
};
