//! Deduplicates data between the nodes in a process.

use std::sync::Arc;

use super::overlay::RingIndexes;
use crate::store::StoreCache;

/// A cache for data that every node in a process would otherwise compute and store separately.
///
/// Set [`Config::shared_cache`](crate::Config::shared_cache) to the same instance for all nodes with the same
/// configuration and warm boot. It only memoizes pure functions, so it doesn't affect behavior.
#[derive(Debug, Default)]
pub struct SharedCache {
    pub(crate) store: Arc<StoreCache>,
    pub(crate) ring_indexes: RingIndexes,
}

/// The cache doesn't affect behavior, so it is ignored when configurations are compared.
impl PartialEq for SharedCache {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}
