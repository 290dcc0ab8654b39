#!/usr/bin/env bash
# Checks metrics.prom of several simulated runs with Prometheus' own linter:
#
#   .ci/checks/check-prometheus.sh RUMORMILL
#
# If promtool is missing, it is unpacked from Debian's package into a temporary directory. Exit code 69 means
# that this failed.
set -euo pipefail

program=$(realpath "$1")
home=$(mktemp -d)
trap 'rm -rf "$home"' EXIT
cd "$home"
if ! command -v promtool >/dev/null; then
    # Newer systems have a package for it alone.
    { apt-get download promtool || apt-get download prometheus; } &>download.log && dpkg-deb --extract ./*.deb debian || exit 69
    PATH=$home/debian/usr/bin:$PATH
fi

# check OPTION...: simulates a run, and checks its metrics.
check() {
    local file
    "$program" "$@" --on sim --nodes 20 --quiet --overwrite --out result >/dev/null
    for file in result/*/metrics.prom; do
        promtool check metrics <"$file"
    done
}

check compare --duration 10s
check run --preset churn --protocol memberlist
check run --preset epidemic
