#!/bin/sh
# Runs 10,000 real nodes on one machine: first `rumormill check`, then an idle cluster, a cluster in which 1 % of the nodes
# crash, and a cluster that overloads two cores. The last result must be reported as saturated on such a machine.
#
# usage: scripts/ten-thousand.sh [N] [OUT]      default: 10000, ten-thousand
#
# RUMORMILL names the program. Without it the script builds one. All files go to the directory OUT, and a summary to
# OUT/summary.txt. Exit code 0 means that the check found no problem, the idle cluster and the crash gave valid results, and
# the last run finished.
set -u
nodes=${1:-10000}
out=${2:-ten-thousand}
cd "$(dirname "$0")/.." || exit 5
if [ -z "${RUMORMILL:-}" ]; then
    cargo build --release -p rumormill || exit 5
    RUMORMILL=target/release/rumormill
fi
mkdir -p "$out" || exit 5
summary=$out/summary.txt
: >"$summary"
good=0

say() { printf '%s\n' "$*" | tee -a "$summary"; }

# metrics FILE: prints the main metrics of a result.
metrics() {
    python3 - "$1" <<'PYTHON' | tee -a "$summary"
import json, sys
variant = json.load(open(sys.argv[1]))["variants"][0]
detection, load = variant["detection"], variant
cores = load["cpu_seconds"] / load["wall_seconds"] if load["wall_seconds"] else 0.0
print(f"  {variant['verdict']['status']}: boot {variant['boot']['seconds']:.1f} s, lag p99 "
      f"{variant['scheduler_lag_us']['p99'] / 1e3:.1f} ms, {cores:.2f} cores, foreign {load['foreign_share'] or 0:.1%}, "
      f"peak memory {load['peak_rss_bytes'] / 1e9:.2f} GB")
print(f"  {variant['bandwidth']['wire_bytes_per_node_per_second']['mean']:.0f} B and "
      f"{variant['bandwidth']['packets_per_node_per_second']:.2f} packets per node and second, "
      f"{variant['transport']['kernel_drops']} dropped by the kernel")
if detection["failures"]:
    print(f"  {detection['failures']} failures, dead to all p50 {detection['all_dead_us']['p50'] / 1e6:.2f} s, "
          f"undetected {detection['undetected']}, false positives {detection['false_positives']}")
for reason in variant["verdict"]["reasons"]:
    print(f"  reason: {reason['text']}")
PYTHON
}

# try NAME EXPECTED ARGUMENTS...: runs a scenario, and prints its exit code and metrics. EXPECTED lists the allowed exit codes.
try() {
    name=$1 expected=$2
    shift 2
    say "$name: rumormill run $*"
    "$RUMORMILL" run "$@" --nodes "$nodes" --on local --out "$out/$name" --overwrite \
        >"$out/$name.txt" 2>"$out/$name.progress"
    code=$?
    say "  exit code $code"
    case " $expected " in *" $code "*) ;; *) good=1 ;; esac
    for result in "$out/$name"/*/result.json; do
        if [ -f "$result" ]; then metrics "$result"; fi
    done
}

"$RUMORMILL" check --clock real --nodes "$nodes" >"$out/check.txt" 2>&1
code=$?
say "check: exit code $code"
cat "$out/check.txt"
if [ "$code" != 0 ]; then exit "$code"; fi

try idle 0 --clock real --preset idle --duration 30s
try crash 0 --preset crash --duration 150s
try saturated "0 3" --clock real --preset idle --duration 20s --set node.protocol_period=100ms --set node.probe_timeout=50ms --force
exit "$good"
