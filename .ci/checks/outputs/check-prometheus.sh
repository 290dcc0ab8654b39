#!/usr/bin/env bash
# Checks metrics.prom of several simulated runs with Prometheus' own linter, and the live metrics with its
# server:
#
#   .ci/checks/outputs/check-prometheus.sh RUMORMILL
#
# If Prometheus is missing, it is unpacked from Debian's packages into a temporary directory. Exit code 69 means
# that this failed.
set -euo pipefail

program=$(realpath "$1")
checks=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
home=$(mktemp -d)
trap 'rm -rf "$home"' EXIT
cd "$home"
if ! type prometheus promtool &>/dev/null; then
    apt-get download prometheus &>download.log || exit 69
    # Newer systems have a separate package for the linter.
    apt-get download promtool &>download.log || true
    for package in ./*.deb; do
        dpkg-deb --extract "$package" debian
    done
    PATH=$home/debian/usr/bin:$PATH
fi

# check OPTION...: simulates a run, and checks its metrics.
check() {
    "$program" "$@" --on sim --nodes 20 --quiet --overwrite --out result >/dev/null
    promtool check metrics <result/metrics.prom
}

check compare --duration 10s
check run --duration 5s --set network.loss=0,1%
check load --max-rate 10 --duration 5s
check run --preset churn --protocol memberlist
"$checks/scrape-live.py" "$program"

address=127.0.0.153:18153
timeout 30 "$program" node --id 1 --listen 127.0.0.1:0 --http "$address" --data-dir node --key-file key --new-cluster &
curl --silent --fail --noproxy '*' --retry 5 --retry-connrefused "$address/metrics" | promtool check metrics
kill $!
wait
