//! Protocol metadata: name, settings, connection limits and resource estimates.

use crate::{
    Error, PoolConfig, Protocol, Settings,
    cluster_shape::{ClusterShape, Footprint},
};

/// Makes a [`Protocol`] available to every command and backend.
///
/// Only [`NAME`](Self::NAME), [`Settings`](Self::Settings) and [`config`](Self::config) are required.
pub trait ProtocolSpec: Protocol<Config: PartialEq> + Send + 'static {
    /// The name used in scenarios and results.
    const NAME: &'static str;

    /// The contents of a scenario's `[node]` table.
    type Settings: Settings;

    /// Builds a node's configuration. Settings that don't affect it are reported as unused.
    fn config(settings: &Self::Settings, cluster: &ClusterShape) -> Self::Config;

    /// Returns a node's connection limits. The default allows 256 connections.
    ///
    /// # Errors
    /// If the protocol cannot run in this cluster.
    fn limits(_settings: &Self::Settings, _cluster: &ClusterShape) -> Result<PoolConfig, Error> {
        Ok(PoolConfig::default())
    }

    /// Estimates a node's resource use. Defaults to [`Footprint::typical`].
    fn footprint(_settings: &Self::Settings, cluster: &ClusterShape) -> Footprint {
        Footprint::typical(cluster)
    }
}
