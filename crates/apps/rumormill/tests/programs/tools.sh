# shellcheck shell=sh
# Measures the path to the node at $1 with ping and iperf3, printing one line per measurement.
echo ready
if [ -z "$1" ]; then
    exec iperf3 --server --json >/dev/null
fi
ping -q -c 100 -i 0.02 "$1" | sed -n 's/^rtt/ping/p'
# 10,000 datagrams, then 20 Mbit/s for 4 s. The rate is the receiver's per-second median.
for load in '--bitrate 20M --length 250 --blockcount 10000' '--bitrate 20M --length 1400 --time 4'; do
    # shellcheck disable=SC2086
    iperf3 --client "$1" --udp $load --json --get-server-output | python3 -c '
import json, statistics, sys
result = json.load(sys.stdin)
sent = result["end"]["sum"]
seconds = [one["sum"]["bits_per_second"] for one in result["server_output_json"]["intervals"]]
print("iperf3", sent["packets"], sent["lost_packets"], statistics.median(seconds))'
done
exec sleep infinity
