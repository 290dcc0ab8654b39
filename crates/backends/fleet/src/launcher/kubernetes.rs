//! Pod manifests and the `kubectl run` commands that create them.

use serde_json::{Value, json};

use super::{AgentCommand, PodTemplate, command};
use crate::launcher::pod_template::CONTAINER;

/// The pods' user ID. Must match the Containerfile.
const USER: u32 = 65_532;

const DEFAULT_IMAGE: &str = concat!("rumormill:", env!("CARGO_PKG_VERSION"));
const DEFAULT_CPU: &str = "2";
const DEFAULT_MEMORY: &str = "2Gi";

/// kubectl waits this much longer for a pod than the coordinator.
const TIMEOUT_MARGIN_SECONDS: u64 = 10;

/// The label whose value is the name of the run.
pub(super) const RUN_LABEL: &str = "app.kubernetes.io/instance";

/// Configuration for a run's pods, one per agent. Explicit options override the template, which overrides the
/// defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pods {
    /// Prefix for pod names.
    pub name: String,
    /// Number of agents.
    pub agents: usize,
    /// The namespace. Defaults to the template's, then to the kubectl context's.
    pub namespace: Option<String>,
    /// A container image that includes rumormill.
    pub image: Option<String>,
    /// CPU of each pod, such as 2 or 500m.
    pub cpu: Option<String>,
    /// Memory of each pod, such as 2Gi.
    pub memory: Option<String>,
    /// The user's additions to each pod.
    pub template: PodTemplate,
    /// Pod startup timeout in seconds.
    pub start_seconds: u64,
}

impl Pods {
    /// Returns a name that distinguishes this run's pods from those of concurrent runs.
    pub(super) fn run_name(&self, run: u32) -> String {
        format!("{}-{run:08x}", self.name)
    }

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

        // Let the coordinator time out first, because it can explain why.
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

    /// Builds the `--overrides` for `kubectl run`. The defaults meet the `restricted` Pod Security level.
    fn pod(&self, agent: &[&str], run: &str) -> Value {
        let labels = json!({ "app.kubernetes.io/name": "rumormill-agent", RUN_LABEL: run });
        let amounts =
            json!({ "cpu": self.limit("cpu", DEFAULT_CPU), "memory": self.limit("memory", DEFAULT_MEMORY) });
        let mut pod = json!({
            "apiVersion": "v1",
            "spec": {
                "automountServiceAccountToken": false,
                // Agents keep no results, so they need no time to shut down.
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

        // Explicit options override the template. Kubernetes defaults any unset request to its limit.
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

    /// The default limit of a resource, unless the template requests more. Kubernetes rejects a lower limit.
    fn limit(&self, resource: &str, default: &str) -> Value {
        let default = Value::from(default);
        let request = self.template.request(resource);
        request.filter(|request| quantity(request) > quantity(&default)).cloned().unwrap_or(default)
    }
}

/// Parses an amount such as `4`, `500m` or `8Gi`.
fn quantity(amount: &Value) -> Option<f64> {
    let Some(text) = amount.as_str() else { return amount.as_f64() };
    let number = text.trim_end_matches(char::is_alphabetic);
    let suffix = &text[number.len()..];
    let (prefix, base) = suffix.strip_suffix('i').map_or((suffix, 1e3), |prefix| (prefix, 1_024.0_f64));
    let power = match prefix {
        "" => 0,
        "m" => -1,
        _ => 1 + "KMGTPE".find(&prefix.to_ascii_uppercase())? as i32,
    };
    Some(number.parse::<f64>().ok()? * base.powi(power))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pods(template: Value) -> Pods {
        Pods {
            name: "r".into(),
            agents: 1,
            namespace: None,
            image: None,
            cpu: None,
            memory: None,
            template: template.try_into().expect("a valid template"),
            start_seconds: 60,
        }
    }

    #[test]
    fn no_limit_is_below_the_templates_request() {
        for (requests, limits) in [
            (json!({ "cpu": "4", "memory": "8Gi" }), json!({ "cpu": "4", "memory": "8Gi" })),
            (json!({ "cpu": 2.5, "memory": "3e9" }), json!({ "cpu": 2.5, "memory": "3e9" })),
            (json!({ "cpu": "2001m", "memory": "2049Mi" }), json!({ "cpu": "2001m", "memory": "2049Mi" })),
            (json!({ "cpu": "500m", "memory": "2100M" }), json!({ "cpu": "2", "memory": "2Gi" })),
            (json!({ "cpu": 16 }), json!({ "cpu": 16, "memory": "2Gi" })),
        ] {
            let template = json!({ "spec": { "containers": [{ "resources": { "requests": requests } }] } });
            let pod = pods(template).pod(&["rumormill", "agent"], "r-1");
            assert_eq!(
                pod["spec"]["containers"][0]["resources"],
                json!({ "requests": requests, "limits": limits })
            );
        }
    }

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
        let pods = Pods { cpu: Some("500m".into()), ..pods(template) };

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
