//! Monitors a run's pods and deletes them afterward.

use std::{
    io::{self, Read},
    os::unix::process::CommandExt,
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use rumormill_coordinator::Interrupted;
use rumormill_protocol::Error;
use serde_json::Value;
use tracing::info;

use super::{Pods, cannot_start, kubernetes::RUN_LABEL};
use crate::{pipe::kill_group, spawn};

/// Container waiting reasons that won't resolve without user intervention.
const FATAL_REASONS: [&str; 6] = [
    "ImagePullBackOff",
    "ErrImageNeverPull",
    "InvalidImageName",
    "CreateContainerConfigError",
    "CreateContainerError",
    "RunContainerError",
];

/// Waits for EOF on stdin, then runs its arguments for at most 70 s. It calls `kill 0`, so it needs its own
/// process group.
const AFTER_INPUT: &str =
    r#"read -r line; (sleep 70; kill -KILL 0) 2>/dev/null & "$@"; code=$?; trap "" TERM; kill 0; exit $code"#;

const LIST_TIMEOUT: Duration = Duration::from_secs(5);
const DELETE_TIMEOUT: Duration = Duration::from_secs(30);
/// Replaces the timeouts above after Ctrl-C.
const INTERRUPTED_TIMEOUT: Duration = Duration::from_secs(4);

const MAX_OUTPUT_BYTES: u64 = 64 << 20;

/// A guard that deletes a run's pods when it is dropped, or when this process is killed.
pub(crate) struct PodGuard {
    /// The kubectl options that select the pods.
    selection: Vec<String>,
    /// A process that deletes the pods when its stdin closes.
    cleaner: Child,
    interrupted: Interrupted,
    log: fn(&str),
}

/// Why a pod isn't running.
#[derive(Debug, PartialEq, Eq)]
struct PodFailure {
    pod: String,
    /// A Kubernetes reason code, such as `ImagePullBackOff`.
    reason: String,
    message: String,
}

impl PodGuard {
    /// Must be called before the pods are created. Cleanup failures are reported to `log`.
    pub(crate) fn begin(
        pods: &Pods,
        run: u32,
        interrupted: Interrupted,
        log: fn(&str),
    ) -> Result<Self, Error> {
        let mut selection = vec![format!("--selector={RUN_LABEL}={}", pods.run_name(run))];
        selection.extend(pods.namespace_option());

        let mut command = Command::new("sh");
        command
            .args(["-c", AFTER_INPUT, "sh", "kubectl", "delete", "pods", "--timeout=60s"])
            .args(&selection);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
        let cleaner = command.process_group(0).spawn().map_err(|error| cannot_start("sh", &error))?;
        Ok(Self { selection, cleaner, interrupted, log })
    }

    /// Whether a pod will never start.
    pub(crate) fn will_never_start(&self) -> bool {
        self.pod_failures().iter().any(|pod_failure| FATAL_REASONS.contains(&pod_failure.reason.as_str()))
    }

    /// Describes the most serious pod failure, with a hint if there is one.
    pub(crate) fn explanation(&self) -> Option<Error> {
        let mut pod_failures = self.pod_failures();
        pod_failures.sort_by_key(|pod_failure| {
            (!FATAL_REASONS.contains(&pod_failure.reason.as_str()), pod_failure.reason == "ContainerCreating")
        });
        let PodFailure { pod, reason, message } = pod_failures.first()?;

        let hint = match reason.as_str() {
            "ImagePullBackOff" | "ErrImagePull" | "ErrImageNeverPull" | "InvalidImageName" => {
                Some("check `--image`; a private registry needs `imagePullSecrets` in `--pod-template`")
            }
            "Unschedulable" => {
                Some("lower `--pod-cpu` or `--pod-memory`, or add tolerations in `--pod-template`")
            }
            "OOMKilled" => Some("raise `--pod-memory`"),
            "ContainerCreating" => Some("raise `--wait`"),
            _ => None,
        };

        let message =
            if message.is_empty() { String::new() } else { format!(" ({})", message.trim_end_matches('.')) };
        Some(Error::failed(format!("pod {pod} has status {reason}{message}")).with_hints(hint))
    }

    /// Returns nothing if Kubernetes is unreachable, which the agents' own kubectl processes report.
    fn pod_failures(&self) -> Vec<PodFailure> {
        let mut command = Command::new("kubectl");
        command.args(["get", "pods", "--output=json"]).args(&self.selection).process_group(0);
        let Ok(mut child) = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()
        else {
            return Vec::new();
        };

        let output = child.stdout.take().and_then(|output| self.read_within(output, LIST_TIMEOUT));
        kill_group(&mut child);
        let list: Value = serde_json::from_str(&output.unwrap_or_default()).unwrap_or_default();
        elements(&list["items"]).iter().filter_map(pod_failure).collect()
    }

    /// Reads `output` to EOF, or returns `None` on timeout.
    fn read_within(&self, output: impl Read + Send + 'static, limit: Duration) -> Option<String> {
        let begun = Instant::now();
        let reader = spawn(move || io::read_to_string(output.take(MAX_OUTPUT_BYTES))).ok()?;
        while !reader.is_finished() {
            if begun.elapsed() > if (self.interrupted)() { INTERRUPTED_TIMEOUT } else { limit } {
                return None;
            }
            thread::sleep(Duration::from_millis(10));
        }
        reader.join().ok()?.ok()
    }
}

impl Drop for PodGuard {
    fn drop(&mut self) {
        info!("deleting the pods");
        drop(self.cleaner.stdin.take());
        let stderr = self.cleaner.stderr.take().and_then(|errors| self.read_within(errors, DELETE_TIMEOUT));

        // Exit code 127 means that kubectl isn't installed, so there are no pods to delete.
        if stderr.is_none() || !self.cleaner.wait().is_ok_and(|status| matches!(status.code(), Some(0 | 127)))
        {
            let why = stderr
                .as_deref()
                .unwrap_or("kubectl is still deleting them")
                .lines()
                .last()
                .unwrap_or_default();
            (self.log)(&format!(
                "some pods may remain ({why}); remove them with `kubectl delete pods {}`",
                self.selection.join(" ")
            ));
        }
    }
}

fn pod_failure(pod: &Value) -> Option<PodFailure> {
    let status = &pod["status"];
    let mut states = vec![status];
    for container in
        elements(&status["initContainerStatuses"]).iter().chain(elements(&status["containerStatuses"]))
    {
        states.extend([&container["state"]["waiting"], &container["state"]["terminated"]]);
    }
    states.extend(
        elements(&status["conditions"]).iter().filter(|condition| condition["type"] == "PodScheduled"),
    );

    // An agent that exited on its own has already printed why.
    let state = states.into_iter().find(|state| {
        state["reason"].as_str().is_some_and(|reason| !["Completed", "Error"].contains(&reason))
    })?;

    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    Some(PodFailure {
        pod: text(&pod["metadata"]["name"]),
        reason: text(&state["reason"]),
        message: text(&state["message"]),
    })
}

fn elements(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn failure_reasons_are_read_from_the_pod_status() {
        let reason = |status| pod_failure(&json!({ "status": status })).map(|pod_failure| pod_failure.reason);
        let scheduled = json!([{ "type": "PodScheduled" }]);
        let container = |state| json!({ "containerStatuses": [{ "state": state }], "conditions": scheduled });

        for (status, expected) in [
            (container(json!({ "running": {} })), None),
            (container(json!({ "terminated": { "reason": "Completed" } })), None),
            (container(json!({ "terminated": { "reason": "OOMKilled" } })), Some("OOMKilled")),
            (container(json!({ "waiting": { "reason": "ImagePullBackOff" } })), Some("ImagePullBackOff")),
            (
                json!({ "conditions": [{ "type": "PodScheduled", "reason": "Unschedulable" }] }),
                Some("Unschedulable"),
            ),
            (json!({ "reason": "Evicted" }), Some("Evicted")),
        ] {
            assert_eq!(reason(status).as_deref(), expected);
        }
    }
}
