//! Parses and applies `--pod-template`.

use std::str::FromStr;

use rumormill_protocol::Error;
use serde_json::{Map, Value, json};
use serde_saphyr::{DuplicateKeyPolicy, UserMessageFormatter};

/// The name of the agent's container.
pub(super) const CONTAINER: &str = "agent";

/// A partial pod manifest in YAML or JSON. It is applied as a JSON merge patch (RFC 7386), except that
/// containers are merged by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodTemplate {
    /// The keys `metadata` and `spec`, without the containers, the name and the namespace.
    patch: Map<String, Value>,
    containers: Vec<Map<String, Value>>,
    namespace: Option<String>,
}

impl FromStr for PodTemplate {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        yaml_as_json(text)?.try_into()
    }
}

impl TryFrom<Value> for PodTemplate {
    type Error = Error;

    fn try_from(pod: Value) -> Result<Self, Error> {
        let Value::Object(mut patch) = pod else {
            return Err(Error::input("expected a pod manifest in YAML or JSON"));
        };
        patch.remove("apiVersion");
        if !(patch.remove("kind").is_none_or(|kind| kind == "Pod")) {
            return Err(Error::input("`kind` must be `Pod`"));
        }
        for (key, value) in &patch {
            if !["metadata", "spec"].contains(&key.as_str()) {
                return Err(Error::input(format!("unknown key `{key}`"))
                    .hint("expected `metadata` or `spec`; keys such as `tolerations` go under `spec`"));
            }
            if !(value.is_object()) {
                return Err(Error::input(format!("`{key}` must be a mapping")));
            }
        }

        let mut take = |part: &str, key: &str| patch.get_mut(part)?.as_object_mut()?.remove(key);
        take("metadata", "name");
        let namespace = take("metadata", "namespace")
            .map(serde_json::from_value)
            .transpose()
            .map_err(|_| Error::input("`metadata.namespace` must be a string"))?;
        let containers = take("spec", "containers")
            .map(serde_json::from_value)
            .transpose()
            .map_err(|_| Error::input("`spec.containers` must be a list of containers"))?;
        Ok(Self { patch, containers: containers.unwrap_or_default(), namespace })
    }
}

impl PodTemplate {
    /// Builds a template from pod labels and fields of the agent container.
    pub(super) fn from_parts(labels: Value, container: Value) -> Self {
        let patch = Map::from_iter([("metadata".to_owned(), json!({ "labels": labels }))]);
        Self { patch, containers: container.as_object().cloned().into_iter().collect(), namespace: None }
    }

    pub(super) fn namespace(&self) -> Option<&str> {
        self.namespace.as_deref()
    }

    /// The amount of a resource that the agent's container requests.
    pub(super) fn request(&self, resource: &str) -> Option<&Value> {
        let mut own = self.containers.iter().rev().filter(|container| is_agent(container));
        own.find_map(|container| container.get("resources")?.get("requests")?.get(resource))
    }

    /// Patches `pod`, whose first container must be the agent's. Unnamed containers in the template refer to
    /// that one.
    pub(super) fn apply(&self, pod: &mut Value) {
        merge(pod, &self.patch);
        let Some(containers) = pod["spec"]["containers"].as_array_mut() else { return };
        for container in &self.containers {
            if is_agent(container) {
                merge(&mut containers[0], container);
            } else {
                containers.push(container.clone().into());
            }
        }
    }
}

fn is_agent(container: &Map<String, Value>) -> bool {
    container.get("name").is_none_or(|name| name == CONTAINER)
}

/// Merges objects key by key. Other values replace the old ones, and `null` removes a key.
fn merge(target: &mut Value, patch: &Map<String, Value>) {
    let mut keys = target.take().as_object().cloned().unwrap_or_default();
    for (key, value) in patch {
        match value {
            Value::Null => drop(keys.remove(key)),
            Value::Object(inner) => merge(keys.entry(key).or_insert(Value::Null), inner),
            other => drop(keys.insert(key.clone(), other.clone())),
        }
    }
    *target = keys.into();
}

/// Parses one YAML or JSON document. The parser's budget limits nesting and the expansion of aliases.
fn yaml_as_json(text: &str) -> Result<Value, Error> {
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! { enforce_alias_anchor_ratio: false },
        duplicate_keys: DuplicateKeyPolicy::LastWins,
        // Manifests give file modes as `0400`.
        legacy_octal_numbers: true,
        strict_booleans: true,
        with_snippet: false,
    };
    serde_saphyr::from_str_with_options(text, options).map_err(|error| {
        Error::input(error.render_with_formatter(&UserMessageFormatter)).context("invalid YAML or JSON")
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn invalid_templates_are_rejected() {
        for (pod, part) in [
            (json!({"tolerations": []}), "`tolerations`"),
            (json!({"kind": "Deployment"}), "`kind`"),
            (json!({"spec": 3}), "`spec`"),
            (json!({"spec": {"containers": "agent"}}), "`spec.containers`"),
        ] {
            assert!(
                PodTemplate::try_from(pod).is_err_and(|error| error.to_string().contains(part)),
                "{part}"
            );
        }

        assert!(PodTemplate::try_from(json!(["a"])).is_err());
        assert!(PodTemplate::try_from(json!({"spec": {"nodeSelector": {"pool": "a"}}})).is_ok());
    }

    /// See yaml.org/type/merge.html.
    #[test]
    fn own_keys_win_over_merged_ones_and_earlier_merges_over_later_ones() {
        let text = "- &a {x: 1, y: 1}\n- &b {y: 2, z: 2}\n- <<: [*a, *b]\n  x: 3\n";
        assert_eq!(yaml_as_json(text).expect("valid YAML")[2], json!({"x": 3, "y": 1, "z": 2}));
    }

    #[test]
    fn only_unquoted_scalars_become_numbers_and_booleans() {
        let json = yaml_as_json("a: [1, 0.5, '1', 100m, true, \"true\", ~, '']\nb:\n").expect("valid YAML");
        assert_eq!(json, json!({"a": [1, 0.5, "1", "100m", true, "true", null, ""], "b": null}));
    }

    #[test]
    fn file_modes_are_octal_and_the_last_key_wins() {
        let json = yaml_as_json("{mode: 0644, mode: 0400}").expect("valid YAML");
        assert_eq!(json, json!({"mode": 256}));
    }

    #[test]
    fn there_must_be_exactly_one_document() {
        assert!("".parse::<PodTemplate>().is_err());
        assert!(yaml_as_json("a: 1\n---\nb: 2").is_err());
    }

    #[test]
    fn alias_bombs_and_deep_nesting_are_rejected() {
        let mut wide = format!("a0: &a0 {}\n", "x".repeat(100_000));
        let mut deep = "a0: &a0 x\n".to_owned();
        for level in 1..100 {
            let alias = format!("*a{}", level - 1);
            wide += &format!("a{level}: &a{level} [{alias}, {alias}]\n");
            deep += &format!("a{level}: &a{level} [{alias}]\n");
        }

        for text in [&wide, &deep, &"- ".repeat(10_000), "&a [*a]"] {
            assert!(yaml_as_json(text).is_err());
        }
    }
}
