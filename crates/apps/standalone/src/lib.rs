//! Runs the gossip node that rumormill benchmarks, without the harness.
//!
//! Start with [`Node`] and [`Options`]. This is a reference node rather than a production database: it
//! assumes operator-assigned IDs, clocks within minutes of each other and trusted peers. Each node writes
//! its own keys, which it keeps on disk, and can read everyone's.
//!
//! ```
//! use rumormill_standalone::{Event, Node, NodeSettings, Options};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let dir = tempfile::tempdir()?;
//! let options = |id: u16| Options {
//!     id,
//!     listen: ([127, 0, 0, 1], 0).into(),
//!     advertise: None,
//!     data_dir: dir.path().join(id.to_string()),
//!     key_file: dir.path().join("cluster.key"),
//!     new_cluster: false,
//!     join: Vec::new(),
//!     settings: NodeSettings::default(),
//!     dictionary: None,
//! };
//! let first = Node::start(Options { new_cluster: true, ..options(1) }).await?;
//! let second = Node::start(Options { join: vec![first.address().to_string()], ..options(2) }).await?;
//!
//! second.ready().await?;
//! let mut events = second.subscribe();
//! first.put("color", b"blue").await?;
//! while !matches!(events.recv().await?, Event::Changed { node: 1, .. }) {}
//! assert_eq!(second.get(1, "color").await?.as_deref(), Some(&b"blue"[..]));
//!
//! second.leave().await?;
//! # Ok(())
//! # }
//! ```

mod bridges;
mod driver;
mod error;
mod files;
mod guarded;
mod handle;
mod host;
mod join;
mod options;
mod own_keys;
mod readiness;
mod seeds;
mod state;

pub use error::{Error, WriteError};
pub use handle::Node;
pub use options::Options;
pub use rumormill_node::{CompressionMode, NodeSettings, SyncStrategy};
pub use rumormill_protocol::{Key, Status, Value};
pub use state::{Event, KeyValue, Member, Stats};
