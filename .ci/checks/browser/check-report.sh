#!/usr/bin/env bash
# Checks the output files of runs:
# - Each result.json matches its schema.
# - An independent implementation of HdrHistogram reads the histograms.
# - A headless Chromium shows the report without errors, at two widths, in light and dark colors.
# - The rows of a sweep open by keyboard and by mouse.
# - rsvg-convert, CairoSVG and Chromium draw the charts in the same way.
#
# usage: check-report.sh [RUMORMILL]     RUMORMILL is the program [target/release/rumormill]
#
# The script needs Debian or Ubuntu with python3. It installs Chromium if necessary, and Python packages into
# a temporary directory. SCREENSHOTS=DIR saves screenshots there. Exit code 69 means that a requirement cannot
# be installed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
rumormill=${1:-target/release/rumormill}
home=$(mktemp -d)
trap 'rm -rf "$home"' EXIT

main() {
    tools
    # These runs have writes, a crash and a fault that ends. They are simulated, so any machine is fast
    # enough.
    run compare --on sim --nodes 80 --seconds 12 --repetitions 1 --set workload.writes_per_second=4 --out "$home/compare"
    printf '%s\n' 'name = "faults"' '[cluster]' 'nodes = 60' '[workload]' 'writes_per_second = 4.0' '[phases]' \
        'measure = "30s"' '[[fault]]' 'at = "4s"' 'kind = "partition"' 'nodes = 9' 'for = "8s"' '[[fault]]' \
        'at = "15s"' 'kind = "crash"' 'nodes = 3' >"$home/faults.toml"
    run run "$home/faults.toml" --on sim --repetitions 1 --threshold 'convergence-p99 < 1s' --out "$home/faults"
    printf '%s\n' 'name = "many"' 'repetitions = 2' '[workload]' 'writes_per_second = 4.0' '[phases]' 'measure = "5s"' \
        '[network]' 'latency = "5ms"' '[matrix]' 'nodes = [10, 40, 120]' '"network.loss" = [0.0, 0.1]' >"$home/many.toml"
    run run "$home/many.toml" --on sim --fidelity message --out "$home/many"
    run compare --on sim --nodes 20 --seconds 12 --repetitions 3 --threshold 'convergence <= 10s' --out "$home/seeds"
    run compare --on sim --nodes 5,10,20 --rate 1,10 --seconds 12 --repetitions 1 --out "$home/sweep"
    run run --on sim --nodes 20 --fanout 1,2,4 --interval 250ms,1s --threshold 'convergence-p99 < 2s' --out "$home/settings"
    run run --on sim --nodes 10,20 --sync full,delta --preset partition --out "$home/rows"
    run run --on sim --out "$home/plain"
    run load --on sim --nodes 3,5 --seconds 10 --set network.rate=300kbit --out "$home/load"
    "$rumormill" diff "$home/seeds" --across variant=full,delta --out "$home/diff" >/dev/null
    cp -r bench-results/compare "$home/saved"
    "$rumormill" report "$home/saved" >/dev/null
    # A result without histograms and time series.
    mkdir "$home/bare"
    cp "$home/compare/summary.json" "$home/bare"
    "$rumormill" report "$home/bare" >/dev/null

    local runs=("$home"/{compare,faults}/*-r1) python=$home/python/bin/python
    "$python" - docs/reference/result.schema.json "${runs[@]/%//result.json}" <<'PYTHON'
import json, sys
import jsonschema
schema, *results = (json.load(open(path, encoding="utf-8")) for path in sys.argv[1:])
for result in results:
    jsonschema.Draft202012Validator(schema).validate(result)
print(f"{len(results)} results match the schema")
PYTHON
    "$python" .ci/checks/outputs/read-histograms.py "$home"/{compare,faults}
    # The example script from the guide.
    # shellcheck disable=SC2016 # The backticks are Markdown.
    sed -n '/^```python$/,/^```$/{/^```/!p}' docs/reference/results.md | "$python" - "$home/compare/histograms/delta.hlog"

    local pages=("$python" .ci/checks/browser/report-in-chromium.py ${SCREENSHOTS:+--screenshots "$SCREENSHOTS"})
    local histograms=bandwidth,convergence,detection
    "${pages[@]}" --one-screen --charts "$histograms,spread,percentiles,timeline" "$home"/{plain,compare}
    "${pages[@]}" --one-screen --charts "$histograms,spread" "$home/saved"
    "${pages[@]}" --charts "$histograms,timeline" "$home"/{faults,seeds,diff}
    "${pages[@]}" --charts lines "$home"/{many,sweep}
    "${pages[@]}" --charts trade-off "$home/settings"
    "${pages[@]}" --charts lines,load-throughput,load-latency "$home/load"
    "${pages[@]}" "$home/bare"
    "$python" .ci/checks/browser/rows-in-chromium.py ${SCREENSHOTS:+--screenshots "$SCREENSHOTS"} "$home/rows"

    local charts=()
    for run in compare faults many sweep settings load; do
        "$rumormill" report "$home/$run" --plot "$home/$run.svg" >/dev/null
        charts+=("$home/$run.svg")
    done
    for chart in bandwidth convergence detection; do
        "$rumormill" report "$home/compare" --plot "$home/$chart.svg" --chart "$chart" >/dev/null
        charts+=("$home/$chart.svg")
    done
    "$python" .ci/checks/browser/check-report-charts.py "${charts[@]}"
}

# A failed or invalid result (exit code 1 or 3) still has files to check.
run() {
    local code=0
    "$rumormill" "$@" --quiet >/dev/null || code=$?
    ((code <= 1 || code == 3))
}

tools() {
    if ! { browser && packages; }; then
        echo "check-report: cannot install Chromium or the Python packages" >&2
        exit 69
    fi
}

browser() {
    local root=()
    ((EUID == 0)) || root=(sudo)
    if type chromium rsvg-convert &>/dev/null && [[ $(ldconfig -p) == *libcairo.so* && -d /usr/share/fonts/truetype/dejavu ]] &&
        python3 -c 'import ensurepip' 2>/dev/null; then
        return
    fi
    timeout 120 "${root[@]}" apt-get update -qq &&
        timeout 240 "${root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
            chromium fonts-dejavu-core libcairo2 librsvg2-bin python3-venv >/dev/null
}

packages() {
    python3 -m venv "$home/python" &&
        timeout 120 "$home/python/bin/pip" install -q hdrhistogram==0.10.3 jsonschema==4.* websocket-client==1.* \
            cairosvg==2.* pillow
}

main
printf 'the report is correct (%d s)\n' "$SECONDS"
