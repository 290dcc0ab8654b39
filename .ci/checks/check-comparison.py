#!/usr/bin/env python3
"""Checks properties that every `rumormill compare` result must have, even on a slow machine.

usage: check-comparison.py DIR
"""

import sys

import results


def claims_of_variant(name: str, variant: dict) -> list[tuple[bool, str]]:
    """Returns a (passed, description) pair for each check of one variant."""
    bandwidth, membership = variant["bandwidth"], variant["membership"]
    wire = bandwidth["layers_bytes_per_node_per_second"]["wire"]
    causes = sum(bandwidth["by_category_bytes_per_node_per_second"].values())
    kernel, ours = bandwidth["kernel_wire_bytes"], bandwidth["submitted_wire_bytes"]
    samples = bandwidth["sent_bytes_per_second"]
    live_pairs = (
        membership["alive_entries"] + membership["suspect_entries"] + membership["false_positive_entries"]
    )
    return [
        (abs(causes - wire) <= 1e-6 * wire, f"{name}: the bytes by category add up to the wire bytes"),
        (
            abs(samples["count"] * samples["mean"] / bandwidth["reported_wire_bytes"] - 1) <= 0.01,
            f"{name}: the bandwidth samples add up to the run's total",
        ),
        (variant["boot"]["nodes_up"] == variant["nodes"], f"{name}: all nodes were up after the boot"),
        (
            abs(kernel - ours) <= 0.01 * ours
            if kernel is not None
            else bool(bandwidth["kernel_wire_bytes_reason"]),
            f"{name}: the kernel's byte count ({kernel}) matches ours ({ours}), or is missing for a reason",
        ),
        (
            live_pairs > 0 and membership["unknown_entries"] == 0,
            f"{name}: at the end every node knows all others",
        ),
    ]


def main() -> None:
    summary = results.summary(sys.argv[1])
    variants = {variant["name"]: variant for variant in results.variants(sys.argv[1])}
    full, delta, digest = variants["full"], variants["delta"], variants["digest"]
    status = summary["status"]
    wire = {
        name: variant["bandwidth"]["wire_bytes_per_node_per_second"]["mean"]
        for name, variant in variants.items()
    }
    environment = results.read_json(results.run_directories(sys.argv[1])[0] / "result.json")["environment"]

    claims = [
        (status == "OK", f"the status {status} is OK"),
        (wire["full"] > wire["delta"] > 0, f"full state costs more than delta: {wire}"),
        (wire["full"] > wire["digest"] > 0, f"full state costs more than digests: {wire}"),
        (
            len({variant["convergence"]["writes"] for variant in variants.values()}) == 1
            and full["convergence"]["writes"] > 0,
            "all variants had the same writes",
        ),
        (delta["convergence"]["undelivered_writes"] == 0, "with delta, all writes reached all nodes"),
        (digest["convergence"]["undelivered_writes"] == 0, "with digest, all writes reached all nodes"),
        (
            variants["delta-tree"]["convergence"]["undelivered_writes"] == 0,
            "with delta-tree, all writes reached all nodes",
        ),
        (delta["detection"]["failures"] == max(delta["nodes"] // 10, 1), "a tenth of the nodes crashed"),
        (delta["detection"]["undetected"] == 0, "with delta, all nodes detected the crashes"),
        (environment["crypto_provider"] is not None, "the crypto provider is known"),
        (environment["socket_receive_buffer_bytes"] > 0, "the socket buffer size is known"),
    ]

    for name, variant in variants.items():
        claims += claims_of_variant(name, variant)

    for passed, claim in claims:
        print("ok  " if passed else "FAIL", claim)
    if status != "OK":
        print("warnings:", *(warning["text"] for warning in summary["warnings"]), sep="\n  ")
    if not all(passed for passed, _ in claims):
        sys.exit(1)


main()
