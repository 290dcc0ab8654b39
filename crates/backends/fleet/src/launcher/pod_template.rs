//! The file of `--pod-template`.

use std::str::FromStr;

use anyhow::{Context, bail, ensure};
use serde_json::{Map, Value, json};

use super::{kubernetes::CONTAINER, yaml::yaml_as_json};

/// Parts of a pod in YAML or JSON. They are merged into each pod as in a JSON merge patch (RFC 7386),
/// but containers are merged by their names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodTemplate {
    /// The keys `metadata` and `spec`, without the containers, the name and the namespace.
    patch: Map<String, Value>,
    containers: Vec<Map<String, Value>>,
    namespace: Option<String>,
}

impl FromStr for PodTemplate {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        yaml_as_json(text).context("it is not valid YAML or JSON")?.try_into()
    }
}

impl TryFrom<Value> for PodTemplate {
    type Error = anyhow::Error;

    fn try_from(pod: Value) -> anyhow::Result<Self> {
        let Value::Object(mut patch) = pod else { bail!("it is no pod in YAML or JSON") };
        patch.remove("apiVersion");
        ensure!(patch.remove("kind").is_none_or(|kind| kind == "Pod"), "its kind must be Pod");
        for (key, value) in &patch {
            if !["metadata", "spec"].contains(&key.as_str()) {
                bail!(
                    "it has the key {key}, but a pod has only metadata and spec. Put keys such as tolerations below spec"
                );
            }
            ensure!(value.is_object(), "{key} must have keys");
        }
        let mut take = |part: &str, key: &str| patch.get_mut(part)?.as_object_mut()?.remove(key);
        take("metadata", "name");
        let namespace = take("metadata", "namespace")
            .map(serde_json::from_value)
            .transpose()
            .context("its namespace is no name")?;
        let containers = take("spec", "containers")
            .map(serde_json::from_value)
            .transpose()
            .context("spec.containers is no list of containers")?;
        Ok(Self { patch, containers: containers.unwrap_or_default(), namespace })
    }
}

impl PodTemplate {
    /// A template with these labels, and with these keys of the agent's container.
    pub(super) fn from_parts(labels: Value, container: Value) -> Self {
        let patch = Map::from_iter([("metadata".to_owned(), json!({ "labels": labels }))]);
        Self { patch, containers: container.as_object().cloned().into_iter().collect(), namespace: None }
    }

    pub(super) fn namespace(&self) -> Option<&str> {
        self.namespace.as_deref()
    }

    /// Changes a pod whose first container is that of the agent. A container without a name means the agent's.
    pub(super) fn apply(&self, pod: &mut Value) {
        merge(pod, &self.patch);
        let Some(containers) = pod["spec"]["containers"].as_array_mut() else { return };
        for container in &self.containers {
            if container.get("name").is_none_or(|name| name == CONTAINER) {
                merge(&mut containers[0], container);
            } else {
                containers.push(container.clone().into());
            }
        }
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_that_are_no_pod_are_refused() {
        for (pod, part) in [
            (json!({"tolerations": []}), "below spec"),
            (json!({"kind": "Deployment"}), "must be Pod"),
            (json!({"spec": 3}), "must have keys"),
            (json!({"spec": {"containers": "agent"}}), "no list"),
            (json!(["a"]), "no pod"),
        ] {
            assert!(
                PodTemplate::try_from(pod).is_err_and(|error| error.to_string().contains(part)),
                "{part}"
            );
        }
        assert!(PodTemplate::try_from(json!({"spec": {"nodeSelector": {"pool": "a"}}})).is_ok());
    }
}
