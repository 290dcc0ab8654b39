use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use super::{AgentCommand, command};

/// User ID of the pods' processes. The Containerfile has the same.
const USER: u32 = 65_532;

/// The pods of a run. Each has one agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pods {
    /// The beginning of the pods' names.
    pub name: String,
    /// Container image with the program.
    pub image: String,
    /// Number of agents.
    pub agents: usize,
    /// CPU of each pod, such as 2 or 500m.
    pub cpu: String,
    /// Memory of each pod, such as 2Gi.
    pub memory: String,
    /// The longest time until a pod runs, in seconds.
    pub start_seconds: u64,
}

impl Pods {
    pub(super) fn commands(&self, agent: &[&str]) -> Vec<AgentCommand> {
        // The time makes the names unique, because pods of an earlier run can still exist.
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let run = format!("{}-{}", self.name, now.as_secs());
        let image = format!("--image={}", self.image);
        let pod = format!("--overrides={}", self.pod(agent, &run));
        let timeout = format!("--pod-running-timeout={}s", self.start_seconds);
        let options = ["--stdin", "--quiet", "--rm", "--restart=Never", &timeout, &image, &pod];
        let mut commands = Vec::new();
        for number in 1..=self.agents {
            let name = format!("{run}-{number}");
            commands.push(command(name.clone(), ["kubectl", "run", &name].into_iter().chain(options)));
        }
        commands
    }

    /// The parts of a pod that `kubectl run` has no options for.
    fn pod(&self, agent: &[&str], run: &str) -> Value {
        let labels =
            json!({ "app.kubernetes.io/name": "rumormill-agent", "app.kubernetes.io/instance": run });
        let amounts = json!({ "cpu": self.cpu, "memory": self.memory });
        json!({
            "apiVersion": "v1",
            "metadata": { "labels": labels },
            "spec": {
                "automountServiceAccountToken": false,
                "securityContext": { "runAsNonRoot": true, "runAsUser": USER, "runAsGroup": USER },
                "topologySpreadConstraints": [{
                    "maxSkew": 1,
                    "topologyKey": "kubernetes.io/hostname",
                    "whenUnsatisfiable": "ScheduleAnyway",
                    "labelSelector": { "matchLabels": labels },
                }],
                "containers": [{
                    "name": "agent",
                    "image": self.image,
                    "command": agent,
                    "stdin": true,
                    "stdinOnce": true,
                    "resources": { "requests": amounts, "limits": amounts },
                    "securityContext": { "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true },
                }],
            },
        })
    }
}
