//! Network topologies with multiple zones or regions.

use std::time::Duration;

use rumormill_protocol::NodeId;

/// The zone of each node, and the paths between zones.
#[derive(Clone, Debug, PartialEq)]
pub struct Zones {
    zone_by_node: Vec<u8>,
    count: usize,
    /// A `count` × `count` matrix in row-major order, with one row per source zone.
    paths: Vec<Path>,
}

/// The network conditions from one zone to another, or inside a zone.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Path {
    /// Minimum one-way latency.
    pub latency: Duration,
    /// Upper bound of the uniformly distributed extra latency.
    pub jitter: Duration,
    /// Packet loss rate, from 0 to 1.
    pub loss: f64,
    /// A per-sender rate limit for this path, or `None` to use the sender's regular uplink.
    pub rate_bits_per_second: Option<u64>,
}

impl Zones {
    /// Creates a topology. `zone_by_node` is indexed by node ID, and `paths[a][b]` leads from zone `a` to
    /// `b`.
    ///
    /// # Panics
    /// If `paths` is not square or a node's zone is out of range.
    pub fn new(zone_by_node: Vec<u8>, paths: Vec<Vec<Path>>) -> Self {
        let count = paths.len();
        assert!(paths.iter().all(|row| row.len() == count), "the path matrix must be square");
        assert!(zone_by_node.iter().all(|zone| usize::from(*zone) < count), "zone out of range");
        Self { zone_by_node, count, paths: paths.concat() }
    }

    /// The number of zones.
    pub const fn count(&self) -> usize {
        self.count
    }

    /// Returns the zone of `node`. Unknown nodes are placed in zone 0.
    #[inline]
    pub fn zone(&self, node: NodeId) -> usize {
        self.zone_by_node.get(node.index()).copied().unwrap_or(0).into()
    }

    /// The path from one zone to another.
    #[inline]
    pub fn path(&self, from: usize, to: usize) -> &Path {
        &self.paths[from * self.count + to]
    }

    /// All paths in row-major order, with one row per source zone.
    pub fn paths(&self) -> &[Path] {
        &self.paths
    }

    pub(super) fn latency_min(&self) -> Option<Duration> {
        self.paths.iter().map(|path| path.latency).min()
    }
}
