//! The JSON Schema of scenario files, for editors.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;
use rumormill_protocol::settings::schema_of;
use schemars::{
    Schema,
    transform::{RecursiveTransform, Transform},
};
use serde_json::{Value as Json, json};

use crate::{DeclaredProtocol, Protocols, Scenario};

/// Returns the schema of a scenario that uses any of these protocols.
pub fn json_schema(protocols: &Protocols) -> Json {
    let mut schema = close(schema_of::<Scenario>());

    let mut node = BTreeMap::<String, Vec<Json>>::new();
    for protocol in protocols.iter() {
        for (name, key) in close(protocol.schema())["properties"].as_object().into_iter().flatten() {
            let alternatives = node.entry(name.clone()).or_default();
            if !alternatives.contains(key) {
                alternatives.push(key.clone());
            }
        }
    }
    let properties: Json = node.into_iter().map(|(name, keys)| (name, json!({ "anyOf": keys }))).collect();
    schema["definitions"]["node"] = json!({ "properties": properties, "additionalProperties": false });

    // The keys of libraries, and of protocols that this build lacks, are unknown.
    let names: Vec<_> = protocols.iter().map(DeclaredProtocol::name).collect();
    let node = json!({ "$ref": "#/definitions/node" });
    let group = json!({ "items": { "properties": { "node": node } } });
    schema["if"] = json!({ "properties": { "protocol": { "enum": names } } });
    schema["then"]["properties"] = json!({ "node": node, "group": group });
    schema["then"]["properties"]["matrix"]["propertyNames"]["pattern"] = axis_pattern(protocols).into();
    schema
}

/// Matches a key's name, its path, or that of its table.
fn axis_pattern(protocols: &Protocols) -> String {
    let keys = super::keys(protocols);
    let names: BTreeSet<_> = keys.iter().flat_map(|key| key.path.split('.')).collect();
    format!(r"^(({}|[0-9]+)(\.|$))+$", names.iter().join("|"))
}

/// Rejects unknown keys, and drops the defaults that TOML can't express or that only repeat others.
fn close(mut schema: Schema) -> Json {
    let mut transform = RecursiveTransform(|schema: &mut Schema| {
        if schema.get("properties").is_some() {
            schema.insert("additionalProperties".to_owned(), false.into());
        }
        if matches!(schema.get("default"), Some(Json::Null | Json::Object(_))) {
            schema.remove("default");
        }
    });
    transform.transform(&mut schema);
    schema.to_value()
}
