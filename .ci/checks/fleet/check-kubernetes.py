#!/usr/bin/env python3
"""Checks fleets on a real Kubernetes, in a namespace with the Pod Security level `restricted`.

usage: .ci/checks/fleet/kubernetes.sh RUMORMILL .ci/checks/fleet/check-kubernetes.py RUMORMILL

The only node is tainted, so every pod needs the toleration from the pod template. No pod may be left behind.
A result that is saturated because the machine was busy still passes.
"""

import concurrent.futures
import json
import pathlib
import shlex
import subprocess
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))
import results

NAMESPACE = "locked"
IMAGE = "localhost/rumormill:test"
TEMPLATE = """\
spec:
  nodeSelector:
    kubernetes.io/hostname: node1
  tolerations:
    - {key: benchmark, operator: Exists}
"""
# Generous, because they only guard against hangs.
MAX_RUN_SECONDS = 180
MAX_POD_SECONDS = 60


class CheckFailed(Exception):
    """A failed check."""


def main():
    program = pathlib.Path(sys.argv[1]).resolve(strict=True)
    kubectl("create", "namespace", NAMESPACE)
    kubectl("label", "namespace", NAMESPACE, "pod-security.kubernetes.io/enforce=restricted")
    kubectl("taint", "node", "node1", "benchmark:NoSchedule")

    try:
        plain = subprocess.run(
            ["kubectl", "run", "plain", "--namespace", NAMESPACE, "--image", IMAGE],
            capture_output=True,
            text=True,
            check=False,
        )
        expect(
            "violates PodSecurity" in plain.stderr,
            f"the namespace accepts a pod with default privileges: {plain.stderr}",
        )

        run_check(pod_spec, program)
        # The pods of each group fit on two cores.
        for checks in [[cluster, missing_image], [throttled, too_little_memory, no_node, coordinator_killed]]:
            with concurrent.futures.ThreadPoolExecutor(len(checks)) as pool:
                list(pool.map(lambda check: run_check(check, program), checks))
        expect(not pods(), f"pods are left: {pods()}")
    except CheckFailed as error:
        sys.exit(f"check-kubernetes: {error}")


def run_check(check, program):
    started_at = time.monotonic()
    with tempfile.TemporaryDirectory() as home:
        fleet = Fleet(program, pathlib.Path(home), check.__name__.replace("_", "-"))
        finding = check(fleet)
        expect(not fleet.pods(), f"{fleet.name}: pods are left: {fleet.pods()}")
    print(f"-- {fleet.name}: passed in {time.monotonic() - started_at:.0f} s: {finding}", flush=True)


def pod_spec(fleet):
    """Validates the pod strictly, because `kubectl run` silently drops unknown fields."""
    printed = fleet.run("--agents", "1", "--pod-cpu", "500m", "--dry-run", "-v").stdout
    command = next(line for line in printed.splitlines() if line.startswith("kubectl run"))
    pod = json.loads(shlex.split(command)[-1].removeprefix("--overrides="))
    pod["kind"] = "Pod"
    pod.setdefault("metadata", {})["name"] = "validated"
    errors = validation_errors(pod)
    expect(not errors, f"the pod is invalid: {errors}")

    container = pod["spec"]["containers"][0]
    container["resource"] = container.pop("resources")
    expect("unknown field" in validation_errors(pod), "the server accepts a misspelled field")
    return "the server knows every field"


def validation_errors(pod):
    done = subprocess.run(
        ["kubectl", "create", "--namespace", NAMESPACE, "--dry-run=server", "--validate=strict", "-f", "-"],
        input=json.dumps(pod),
        capture_output=True,
        text=True,
        timeout=MAX_POD_SECONDS,
        check=False,
    )
    return done.stderr if done.returncode else ""


def cluster(fleet):
    """Runs one cluster with writes and crashes in two pods."""
    variant = fleet.measure(
        "--preset", "writes", "--values", "random",
        "--set", "phases.warm_up=5s", "--agents", "2", "--pod-cpu", "700m",
        "--nodes", "20", "--duration", "5s", "--rate", "10", "--set", "phases.cool_down=1m",
        "--set", 'fault=[{at="1s",kind="crash",nodes=3}]',
    )  # fmt: skip
    agents, verdict = variant["details"]["fleet"]["agents"], variant["verdict"]
    expect(verdict in ("valid", "saturated"), f"the verdict is {verdict}")
    expect(len({agent["address"] for agent in agents}) == 2, f"the pods share an address: {agents}")
    expect(
        all(agent["cpu_quota"]["cores"] == 0.7 and agent["loss"]["incoming"]["sent"] > 0 for agent in agents),
        f"the agents are {agents}",
    )

    metrics = variant["metrics"]
    expect(
        metrics["writes"] > 0 and metrics["failures"] > 0,
        f"there were no writes or crashes: {metrics}",
    )
    if verdict == "valid":
        expect(
            metrics["undelivered"] == 0 and metrics["undetected"] == 0,
            f"events are missing: {metrics}",
        )
    return f"{verdict} {results.reasons(variant) or ''}"


def throttled(fleet):
    """Gives a pod too little CPU time for its writes."""
    options = [
        "--preset", "idle", "--values", "random", "--nodes", "10", "--rate", "300", "--duration", "3s",
        "--set", "phases.warm_up=1s", "--set", "phases.cool_down=1s",
    ]  # fmt: skip
    variant = fleet.measure("--agents", "1", "--pod-cpu", "100m", "--force", *options)
    quota, reasons = variant["details"]["usage"]["cpu_quota"], results.reasons(variant)
    expect(quota["cores"] == 0.1, f"the quota is {quota}")
    # On a busy machine, the pod may not even get its quota.
    is_named = any(
        reason["code"] == "throttled" and "rumormill-throttled-" in reason["text"] for reason in reasons
    )
    expect(
        is_named == (quota["throttled_fraction"] > 0.1),
        f"the quota is {quota}, and the reasons are {reasons}",
    )
    return quota


def missing_image(fleet):
    # The status changes between ErrImagePull and ImagePullBackOff.
    return fleet.fail(5, "ImagePull", "--agents", "2", "--pod-cpu", "50m", "--image", "localhost/absent:1")


def too_little_memory(fleet):
    options = ["--preset", "idle", "--nodes", "1000", "--pod-memory", "48Mi"]
    return fleet.fail(2, "memory", "--agents", "1", "--pod-cpu", "500m", *options)


def no_node(fleet):
    return fleet.fail(5, "Unschedulable", "--agents", "1", "--pod-cpu", "100000", "--wait", "15s")


def coordinator_killed(fleet):
    """Kills a coordinator whose pod waits for a node."""
    with subprocess.Popen(
        fleet.command("--agents", "1", "--pod-cpu", "100000"), cwd=fleet.home, stderr=subprocess.DEVNULL
    ) as coordinator:
        try:
            wait_until(fleet.pods, "the pod was not created")
        finally:
            coordinator.kill()
    wait_until(lambda: not fleet.pods(), "the pod of a killed coordinator is left")
    return "its pod was deleted"


class Fleet:
    """The runs of one check, whose pods are named after it."""

    def __init__(self, program, home, name):
        self.program, self.home, self.name = program, home, name
        (home / "pod.yaml").write_text(TEMPLATE, encoding="utf-8")

    def command(self, *options):
        defaults = {"--image": IMAGE, "--pod-memory": "256Mi", "--wait": "2m"}
        unset = [
            word for option, value in defaults.items() if option not in options for word in (option, value)
        ]
        engine = ["--engine", "kubernetes", "--namespace", NAMESPACE, "--pod-template", "pod.yaml"]
        return [
            self.program, "run", *engine, "--set", f"name={self.name}", "--out", "result", "--quiet", *unset,
            *options,
        ]  # fmt: skip

    def run(self, *options):
        return subprocess.run(
            self.command(*options),
            cwd=self.home,
            capture_output=True,
            text=True,
            timeout=MAX_RUN_SECONDS,
            check=False,
        )

    def measure(self, *options):
        """Returns the variant of the result."""
        done = self.run(*options)
        expect(done.returncode in (0, 3), f"{self.name}: exit code {done.returncode}: {done.stderr}")
        return results.runs(self.home / "result")[0]

    def fail(self, code, reason, *options):
        """Expects this exit code and an error message that contains `reason`. Returns the message."""
        done = self.run(*options)
        message = done.stderr.strip()
        expect(
            done.returncode == code and reason in message,
            f"{self.name}: exit code {done.returncode}: {done.stderr}",
        )
        return message

    def pods(self):
        return [pod for pod in pods() if pod.startswith(f"pod/rumormill-{self.name}-")]


def pods():
    return kubectl("get", "pods", "--namespace", NAMESPACE, "--output", "name").split()


def kubectl(*words):
    return subprocess.run(
        ["kubectl", *words], check=True, stdout=subprocess.PIPE, text=True, timeout=MAX_POD_SECONDS
    ).stdout


def wait_until(condition, message):
    end = time.monotonic() + MAX_POD_SECONDS
    while not condition():
        expect(time.monotonic() < end, message)
        time.sleep(1)


def expect(condition, message):
    if not condition:
        raise CheckFailed(message)


if __name__ == "__main__":
    main()
