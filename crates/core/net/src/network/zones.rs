use std::time::Duration;

use rumormill_protocol::NodeId;

/// The zone of each node, and the paths between zones.
#[derive(Clone, Debug, PartialEq)]
pub struct Zones {
    /// The zone of each node, by node number.
    zone_by_node: Vec<u8>,
    count: usize,
    /// The paths between all zones: first those from zone 0 to each zone, then those from zone 1, and so on.
    paths: Vec<Path>,
}

/// The network conditions from one zone to another, or inside a zone.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Path {
    /// Minimum latency.
    pub latency: Duration,
    /// Maximum additional latency. It is uniformly distributed.
    pub jitter: Duration,
    /// Share of lost packets, from 0 to 1.
    pub loss: f64,
    /// Maximum rate of each sender on this path, in bits per second. `None` means that the packets share the
    /// sender's common limit.
    pub rate_bits_per_second: Option<u64>,
}

impl Zones {
    /// Creates zones. `zone_by_node` is the zone of each node, by node number. `paths[a][b]` is the path from zone a to
    /// zone b.
    pub fn new(zone_by_node: Vec<u8>, paths: Vec<Vec<Path>>) -> Self {
        let count = paths.len();
        assert!(paths.iter().all(|row| row.len() == count), "there is a path from each zone to each");
        assert!(
            zone_by_node.iter().all(|zone| usize::from(*zone) < count),
            "each node is in one of the zones"
        );
        Self { zone_by_node, count, paths: paths.concat() }
    }

    /// The number of zones.
    pub const fn count(&self) -> usize {
        self.count
    }

    /// The zone of a node. Unknown nodes count as nodes of the first zone.
    #[inline]
    pub fn zone(&self, node: NodeId) -> usize {
        self.zone_by_node.get(node.index()).copied().unwrap_or(0).into()
    }

    /// The path from one zone to another.
    #[inline]
    pub fn path(&self, from: usize, to: usize) -> &Path {
        &self.paths[from * self.count + to]
    }

    /// All paths: first those from zone 0 to each zone, then those from zone 1, and so on.
    pub fn paths(&self) -> &[Path] {
        &self.paths
    }

    /// The shortest latency of all paths.
    pub(super) fn latency_min(&self) -> Option<Duration> {
        self.paths.iter().map(|path| path.latency).min()
    }
}
