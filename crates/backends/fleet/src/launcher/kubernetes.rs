//! The pods of a run, and the commands that start them.

use serde_json::{Value, json};

use super::{AgentCommand, PodTemplate, command};

/// User ID of the pods' processes. The Containerfile has the same.
const USER: u32 = 65_532;

const DEFAULT_IMAGE: &str = concat!("rumormill:", env!("CARGO_PKG_VERSION"));
const DEFAULT_CPU: &str = "2";
const DEFAULT_MEMORY: &str = "2Gi";

/// kubectl waits this much longer for a pod than the coordinator.
const TIMEOUT_MARGIN_SECONDS: u64 = 10;

/// The name of the agent's container.
pub(super) const CONTAINER: &str = "agent";

/// The label whose value is the name of the run.
pub(super) const RUN_LABEL: &str = "app.kubernetes.io/instance";

/// The pods of a run. Each has one agent. The template replaces the defaults, and the options that are set replace the template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pods {
    /// The beginning of the pods' names.
    pub name: String,
    /// Number of agents.
    pub agents: usize,
    /// The namespace. `None` means that of the template or of kubectl's context.
    pub namespace: Option<String>,
    /// Container image with the program.
    pub image: Option<String>,
    /// CPU of each pod, such as 2 or 500m.
    pub cpu: Option<String>,
    /// Memory of each pod, such as 2Gi.
    pub memory: Option<String>,
    /// The user's additions to each pod.
    pub template: PodTemplate,
    /// The longest time until a pod runs, in seconds.
    pub start_seconds: u64,
}

impl Pods {
    /// The name of a run. Pods of other runs can exist at the same time.
    pub(super) fn run_name(&self, run: u32) -> String {
        format!("{}-{run:08x}", self.name)
    }

    /// The option of kubectl that selects the namespace.
    pub(super) fn namespace_option(&self) -> Option<String> {
        self.namespace
            .as_deref()
            .or(self.template.namespace())
            .map(|namespace| format!("--namespace={namespace}"))
    }

    pub(super) fn commands(&self, agent: &[&str], run: u32) -> Vec<AgentCommand> {
        let run = self.run_name(run);
        let pod = self.pod(agent, &run);
        let image =
            format!("--image={}", pod["spec"]["containers"][0]["image"].as_str().unwrap_or(DEFAULT_IMAGE));
        let pod = format!("--overrides={pod}");
        // The coordinator gives up first, because it knows the reason.
        let timeout =
            format!("--pod-running-timeout={}s", self.start_seconds.saturating_add(TIMEOUT_MARGIN_SECONDS));
        let namespace = self.namespace_option();
        let options = namespace.as_deref().into_iter().chain([
            "--stdin",
            "--quiet",
            "--restart=Never",
            &timeout,
            &image,
            &pod,
        ]);
        let mut commands = Vec::new();
        for number in 1..=self.agents {
            let name = format!("{run}-{number}");
            commands
                .push(command(name.clone(), ["kubectl", "run", &name].into_iter().chain(options.clone())));
        }
        commands
    }

    /// The parts of a pod that `kubectl run` has no options for.
    /// Without a template, it meets the Pod Security level `restricted`.
    fn pod(&self, agent: &[&str], run: &str) -> Value {
        let labels = json!({ "app.kubernetes.io/name": "rumormill-agent", RUN_LABEL: run });
        let amounts = json!({ "cpu": DEFAULT_CPU, "memory": DEFAULT_MEMORY });
        let mut pod = json!({
            "apiVersion": "v1",
            "spec": {
                "automountServiceAccountToken": false,
                // An agent has nothing to save.
                "terminationGracePeriodSeconds": 1,
                "securityContext": {
                    "runAsNonRoot": true,
                    "runAsUser": USER,
                    "runAsGroup": USER,
                    "seccompProfile": { "type": "RuntimeDefault" },
                },
                "topologySpreadConstraints": [{
                    "maxSkew": 1,
                    "topologyKey": "kubernetes.io/hostname",
                    "whenUnsatisfiable": "ScheduleAnyway",
                    "labelSelector": { "matchLabels": labels },
                }],
                "containers": [{
                    "name": CONTAINER,
                    "image": DEFAULT_IMAGE,
                    "resources": { "limits": amounts },
                    "securityContext": {
                        "allowPrivilegeEscalation": false,
                        "readOnlyRootFilesystem": true,
                        "capabilities": { "drop": ["ALL"] },
                    },
                }],
            },
        });
        self.template.apply(&mut pod);
        // Kubernetes requests as much as the limits, unless the template asks for less.
        let mut container = json!({ "command": agent, "stdin": true, "stdinOnce": true });
        if let Some(image) = &self.image {
            container["image"] = image.as_str().into();
        }
        for (resource, amount) in [("cpu", &self.cpu), ("memory", &self.memory)] {
            if let Some(amount) = amount {
                container["resources"]["limits"][resource] = amount.as_str().into();
                container["resources"]["requests"][resource] = amount.as_str().into();
            }
        }
        PodTemplate::from_parts(labels, container).apply(&mut pod);
        pod
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_template_replaces_the_defaults_and_options_replace_the_template() {
        let template = json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {
                "name": "ignored",
                "namespace": "lab",
                "labels": { "team": "net", "app.kubernetes.io/instance": "other" },
            },
            "spec": {
                "tolerations": [{ "key": "dedicated", "operator": "Exists" }],
                "securityContext": { "runAsUser": null },
                "containers": [
                    { "name": "sidecar", "image": "other" },
                    {
                        "name": "agent",
                        "image": "ours",
                        "command": ["sleep"],
                        "resources": { "limits": { "cpu": "4", "memory": "8Gi" } },
                    },
                ],
            },
        });
        let pods = Pods {
            name: "r".into(),
            agents: 1,
            namespace: None,
            image: None,
            cpu: Some("500m".into()),
            memory: None,
            template: template.try_into().expect("a valid template"),
            start_seconds: 60,
        };
        assert_eq!(pods.namespace_option().as_deref(), Some("--namespace=lab"));
        let pod = pods.pod(&["rumormill", "agent"], "r-1");
        let labels = json!({ "team": "net", "app.kubernetes.io/name": "rumormill-agent", RUN_LABEL: "r-1" });
        assert_eq!(pod["metadata"], json!({ "labels": labels }));
        let spec = &pod["spec"];
        assert_eq!(spec["tolerations"], json!([{ "key": "dedicated", "operator": "Exists" }]));
        assert_eq!(
            (spec["securityContext"].get("runAsUser"), &spec["securityContext"]["runAsNonRoot"]),
            (None, &json!(true))
        );
        let agent = &spec["containers"][0];
        assert_eq!((&agent["image"], &agent["command"]), (&json!("ours"), &json!(["rumormill", "agent"])));
        assert_eq!(agent["resources"]["limits"], json!({ "cpu": "500m", "memory": "8Gi" }));
        assert_eq!(spec["containers"][1]["name"], "sidecar");
    }
}
