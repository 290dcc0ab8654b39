//! Resolves the protocol settings of each `[[group]]`.

use rumormill_protocol::Error;

use crate::{
    DeclaredProtocol, Group, NodeSelector, ProtocolSettings, ScenarioKey, catalog,
    settings::syntax::paths::invalid_value,
};

/// Resolves the group's protocol settings by applying its overrides to `common`.
pub(super) fn resolve(
    group: &mut Group,
    common: &ProtocolSettings,
    protocol: &DeclaredProtocol,
) -> Result<(), Error> {
    if group.nodes == NodeSelector::Leader {
        let key = catalog::fixed("group.nodes").expect("it is a field");
        return Err(invalid_value(&key.path, &"leader".into(), &key.takes));
    }

    let mut all = common.explicit.clone();
    all.extend(group.set.clone());
    group.node = protocol.settings(&all)?;
    reject_cluster_wide_overrides(protocol, common, &group.node)
}

/// Rejects overrides of cluster-wide settings, which would make the group incompatible with other nodes.
fn reject_cluster_wide_overrides(
    protocol: &DeclaredProtocol,
    common: &ProtocolSettings,
    group: &ProtocolSettings,
) -> Result<(), Error> {
    for name in protocol.keys.iter().filter(|key| key.is_cluster_wide).map(ScenarioKey::name) {
        if let Some((default, own)) = common.values.get(name).zip(group.values.get(name))
            && default != own
        {
            let problem = format!("is {own}, but must match `node.{name}` ({default}) on all nodes");
            let hint = format!("set `node.{name}` instead");
            return Err(Error::conflict(&format!("group.node.{name}"), problem, hint));
        }
    }
    Ok(())
}
