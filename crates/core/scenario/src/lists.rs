//! Validation for `[[network.between]]` and `[[group]]`, which reuse keys from other tables.

use toml::{Table, Value};

use crate::{
    NodeSelector, Protocols, ScenarioError, ZoneLink,
    group::{GROUPS_MAX, KEYS},
    keys,
    zones::PAIR_KEYS,
};

/// Validates and normalizes `[[network.between]]`.
pub(crate) fn pairs(value: Value, protocols: &Protocols) -> Result<Value, ScenarioError> {
    const EXPECTED: &str = "a list of tables such as [{zones = [\"a\", \"b\"], latency = \"40ms\"}]";
    let Value::Array(list) = value else {
        return Err(ScenarioError::invalid_value("network.between", &value, EXPECTED));
    };

    let mut pairs = Vec::new();
    for pair in list {
        let Some(ZoneLink { set, .. }) = ZoneLink::read(&pair) else {
            return Err(ScenarioError::invalid_value("network.between", &pair, EXPECTED));
        };

        let mut accepted = Table::from_iter([("zones".to_owned(), pair["zones"].clone())]);
        for (name, value) in set {
            let path = format!("network.{name}");
            let shown = format!("network.between.{name}");
            if !PAIR_KEYS.contains(&name.as_str()) {
                let nearest = keys::nearest(&shown, protocols);
                return Err(keys::unknown_key_error(shown, nearest));
            }
            accepted.insert(name, keys::accept(&path, &shown, value, protocols)?);
        }
        pairs.push(Value::Table(accepted));
    }

    Ok(Value::Array(pairs))
}

/// Validates and normalizes `[[group]]`.
pub(crate) fn groups(value: Value, protocols: &Protocols) -> Result<Value, ScenarioError> {
    const EXPECTED: &str = "a list of tables such as [{nodes = \"50%\", node = {fanout = 4}}] or \
        [{nodes = 5, uplink_rate = \"50mbit\"}]";
    let Value::Array(list) = value else {
        return Err(ScenarioError::invalid_value("group", &value, EXPECTED));
    };
    if list.len() > GROUPS_MAX {
        let problem = format!("has {} entries (the maximum is {GROUPS_MAX})", list.len());
        return Err(ScenarioError::conflict("group", problem, "merge or remove some groups"));
    }

    let mut groups = Vec::new();
    for value in list {
        let Value::Table(mut unread_keys) = value.clone() else {
            return Err(ScenarioError::invalid_value("group", &value, EXPECTED));
        };
        let nodes = unread_keys.remove("nodes");
        let node = unread_keys.remove("node");

        let mut group = Table::new();
        for (name, common) in KEYS {
            if let Some(value) = unread_keys.remove(name) {
                let path = format!("group.{name}");
                group.insert(name.to_owned(), keys::accept(common, &path, value, protocols)?);
            }
        }

        // A group must select nodes, override something, and have no unknown keys.
        let has_changes = node.is_some() || !group.is_empty();
        let node = node.unwrap_or_else(|| Value::Table(Table::new()));
        if !has_changes || !unread_keys.is_empty() {
            return Err(ScenarioError::invalid_value("group", &value, EXPECTED));
        }
        let (Some(nodes), Value::Table(node)) = (nodes, node) else {
            return Err(ScenarioError::invalid_value("group", &value, EXPECTED));
        };
        if !matches!(NodeSelector::try_from(nodes.clone()), Ok(selector) if selector != NodeSelector::Leader)
        {
            let expected = "a count, a percentage or a list of node IDs";
            return Err(ScenarioError::invalid_value("group.nodes", &nodes, expected.to_owned()));
        }

        let mut accepted = Table::new();
        for (name, value) in node {
            let path = format!("node.{name}");
            if !keys::is_key(&path, protocols) {
                return Err(keys::unknown_key_error(
                    format!("group.{path}"),
                    keys::nearest(&path, protocols),
                ));
            }
            let value = keys::accept(&path, &format!("group.{path}"), value.clone(), protocols)?;
            accepted.insert(name.clone(), value);
        }

        group.insert("nodes".to_owned(), nodes);
        group.insert("node".to_owned(), Value::Table(accepted));
        groups.push(Value::Table(group));
    }

    Ok(Value::Array(groups))
}
