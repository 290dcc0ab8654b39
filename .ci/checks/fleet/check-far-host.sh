#!/usr/bin/env bash
# Puts one of six test hosts 200 ms away. Its clock is then too uncertain for the latencies between the other
# five, which must be a warning rather than a reason to reject the run. Needs vde-switch and vde-wirefilter.
#
#   .ci/checks/fleet/hosts.sh run 6 .ci/checks/fleet/check-far-host.sh RUMORMILL
set -euo pipefail

for tap in near far; do
    ip tuntap add "tap-$tap" mode tap
    ip link set "tap-$tap" up
done
ip link add far up type bridge
ip link set host3 master far
ip link set tap-far master far
ip link set tap-near master hosts

# Unlike netem, wirefilter needs no kernel module. Both programs end with the hosts.
vde_switch --daemon --hub --tap tap-far --sock "$HOSTS_STATE/vde" </dev/null &>/dev/null
setsid --fork sh -c "sleep 180 | wirefilter -v $HOSTS_STATE/vde:tap://tap-near -d 100" </dev/null &>/dev/null
sleep 2

# Each node sends directly to all others, so two thirds of the deliveries avoid the distant host.
# A busy machine may invalidate the run for other reasons.
"$1" run --hosts "$HOSTS" --ssh-config "$SSH_CONFIG" --nodes 6 --duration 5s --set phases.crash_round=false \
    --sync delta-push --set node.fanout=5 --set node.sync_interval=10ms --set workload.round_robin=true \
    --quiet --out "$HOSTS_STATE/result" >/dev/null || (($? == 3))

python3 - "$HOSTS_STATE/result/summary.json" <<'PYTHON'
import json, sys
warnings = json.load(open(sys.argv[1], encoding="utf-8"))["warnings"]
found = [warning["invalidates"] for warning in warnings if warning["code"] == "clock-uncertainty"]
assert found == [False], warnings
print("a distant host's clock uncertainty is only a warning")
PYTHON
