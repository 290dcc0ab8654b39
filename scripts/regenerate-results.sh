#!/usr/bin/env bash
# Regenerates the results in bench-results/ that the documentation quotes.
#
#   scripts/regenerate-results.sh [NAME...]   regenerates the named results, or all
#   scripts/regenerate-results.sh --list      lists the names, with a description and the time on two cores
#   scripts/regenerate-results.sh --quick     smoke-tests all of them at a small size, without saving
#
# RUMORMILL names the program. Without it the script builds one. The tables of docs/results/measurements.md
# come from these results. A test compares them and prints the correct table (cargo test -p rumormill-report
# published).
#
# The script saves each run's result.json, plus summary.json if there are several. For compare-10000 it also
# saves the chart data. Simulated nodes give the same values on any machine, except for metrics about the
# machine itself. Real nodes need a machine that runs nothing else.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# Name, minutes, description. The name is that of a function, and of a directory in bench-results/.
RESULTS="
compare-10000 6 full state, deltas and digests at 10,000 nodes
sizes-and-rates 3 the first chart of the README
state 8 full state, deltas and digests by size, compression and kind of digest
detection 1 detection latency and false positives vs. loss, 1,000 nodes
epidemics 1 rounds of push and push-pull with three kinds of calls
backends 3 the same scenario in virtual time and on real nodes
real-10000 10 10,000 real nodes: idle, with writes and with crashes (needs 10,100 open files)
hosts-10000 3 10,000 idle nodes on four test hosts vs. the simulation (needs root and sshd)
hosts-compare 7 compare with 40 nodes on four test hosts vs. one process (needs root and sshd)
cassandra 1 simulated Cassandra nodes
cassandra-real 9 real Cassandra nodes (needs scripts/install-cassandra.sh, and 7 GB of memory)
real-load 8 load tests of real nodes (needs the programs of serf, chitchat and libp2p-gossipsub)
library 3 simulated and real memberlist (needs ./ml, which examples/library/go/README.md builds)
"

main() {
    quick=
    case ${1:-} in
        --list)
            grep . <<<"$RESULTS" | while read -r name minutes what; do
                printf '%-14s %s (%s min)\n' "$name" "$what" "$minutes"
            done
            return
            ;;
        --quick) quick=1 && shift ;;
        -*) echo "usage: scripts/regenerate-results.sh [--list | --quick] [NAME...]" >&2 && return 2 ;;
    esac

    local names=("$@") name
    ((${#names[@]} > 0)) || mapfile -t names < <(grep . <<<"$RESULTS" | cut -d' ' -f1)
    for name in "${names[@]}"; do
        grep -q "^$name " <<<"$RESULTS" || { echo "regenerate-results: there is no result named $name; --list shows all names" >&2; return 2; }
    done

    if [[ -z ${RUMORMILL:-} ]]; then
        cargo build --release --quiet -p rumormill
        RUMORMILL=target/release/rumormill
    fi

    scratch=$(mktemp -d)
    trap "rm -rf '$scratch'" EXIT
    for name in "${names[@]}"; do
        local started_at=$SECONDS
        directory=bench-results/$name
        "${name//-/_}"
        printf '%s: %d s\n' "$name" "$((SECONDS - started_at))"
    done
}

compare_10000() {
    local nodes=10000
    [[ -z $quick ]] || nodes=20
    run compare --nodes "$nodes" --on sim
    save_all scenario.toml '*/scenario.toml' 'histograms/*.hlog' '*/histograms/*.hlog' '*/series.csv' '*/convergence.csv'
}

sizes_and_rates() {
    local nodes=10,100,1k chart=docs/images/sizes-and-rates.svg
    [[ -z $quick ]] || { nodes=10,20 && chart=$scratch/chart.svg; }
    run compare --on sim --nodes "$nodes" --rate 0.1,1,10,100
    save summary.json scenario.toml summary.csv
    "$RUMORMILL" report "$scratch/run" --plot "$chart" --metric bandwidth \
        --title 'Full state grows with the nodes, and deltas with the writes' >/dev/null
}

state() {
    run run "$directory/scenario.toml" --on sim --repetitions 1 ${quick:+--set matrix.nodes=[20] --duration 20s}
    save_all
}

detection() {
    run run "$directory/scenario.toml" --on sim --fidelity message ${quick:+--nodes 40 --duration 65s --repetitions 1}
    save_all
}

epidemics() {
    run run "$directory/scenario.toml" ${quick:+--set repetitions=5}
    save_all
}

backends() {
    run compare "$directory/scenario.toml" --backends sim,local --clock real --fidelity quic ${quick:+--nodes 40 --duration 115s}
    save_all
}

real_10000() {
    local results=$directory nodes=10000 preset options
    [[ -z $quick ]] || nodes=20
    while read -r preset options; do
        # shellcheck disable=SC2086
        run run --preset "$preset" --nodes "$nodes" --duration 30s $options
        directory=$results/$preset
        save_run result.json scenario.toml
    done <<END
idle --clock real
writes
crash
END
}

hosts_10000() {
    local nodes=10000
    [[ -z $quick ]] || nodes=20
    hosts_versus sim run --preset idle --nodes "$nodes" --duration 30s
}

hosts_compare() {
    local duration=20s
    [[ -z $quick ]] || duration=5s
    hosts_versus local compare --nodes 40 --duration "$duration" --clock real
}

# hosts_versus BACKEND ARGUMENT...: runs a command on four sshd hosts in network namespaces and on BACKEND.
# Fails unless all runs are valid and their bandwidths agree within 5%.
hosts_versus() {
    local results=$directory backend=$1 program
    shift
    program=$(realpath "$(command -v "$RUMORMILL")")

    RUMORMILL=on_test_hosts run "$@" --repetitions 1
    directory=$results/hosts
    save_all

    run "$@" --repetitions 1 --on "$backend"
    directory=$results/$backend
    save_all
    [[ -n $quick ]] || scripts/compare-bandwidth.py "$results/$backend" "$results/hosts"
}

# on_test_hosts ARGUMENT...: runs $program as the coordinator of four temporary hosts.
on_test_hosts() {
    # shellcheck disable=SC2016
    .ci/checks/hosts.sh run 4 sh -c 'exec "$@" --hosts "$HOSTS" --ssh-config "$SSH_CONFIG"' sh "$program" "$@"
}

# Real nodes have separate results, so a change to the model only needs the quick simulated runs.
cassandra() {
    cassandra_with simulated --protocol cassandra --on sim --repetitions 1
}

cassandra_real() {
    directory=bench-results/cassandra
    # Real nodes need too much time and memory for a quick check.
    [[ -n $quick ]] || cassandra_with real --program cassandra
}

# cassandra_with NAME OPTION...
cassandra_with() {
    local scenarios=$directory name=$1 nodes
    shift
    for nodes in 6 12; do
        run run "$scenarios/scenario.toml" "$@" --nodes "$nodes"
        directory=$scenarios/$name-$nodes
        save_run result.json
    done
}

real_load() {
    local results=$directory name rates options
    # Name of the result, the option that shortens its search, and further options.
    while read -r name rates options; do
        [[ -z $quick ]] || rates=--max-rate=10
        # shellcheck disable=SC2086
        run load --nodes 20 --set workload.write_bytes=256 --threshold 'convergence-p99 <= 5s' --duration 10s "$rates" $options
        directory=$results/$name
        save load.json
    done <<END
rumormill --rate=2500
chitchat --rate=640 --program chitchat
libp2p --rate=40 --program libp2p-gossipsub
serf --max-rate=14 --program serf
END
}

library() {
    local scenarios=$directory nodes
    for nodes in 100 1000; do
        [[ -z $quick ]] || nodes=20
        run compare "$scenarios/crash.toml" --protocols memberlist --libraries ./ml --nodes "$nodes" --repetitions 1
        directory=$scenarios/$nodes
        save_all
    done
}

# run ARGUMENT...: runs the program with a temporary result directory. Invalid results (exit code 3) are saved
# too, because the documentation tests report them.
run() {
    local code=0
    rm -rf "$scratch/run"
    "$RUMORMILL" "$@" --quiet --out "$scratch/run" >/dev/null || code=$?
    ((code == 0 || code == 3)) || { echo "regenerate-results: rumormill $* exited with code $code" >&2; return 1; }
}

# save_from SOURCE PATTERN...: copies the matching files to the result's directory in bench-results/, with
# their relative paths.
save_from() {
    local source=$1 pattern file target
    shift
    for pattern in "$@"; do
        for file in "$source"/$pattern; do
            [[ -f $file ]] || { echo "regenerate-results: the run did not write $pattern" >&2; return 1; }
            [[ -z $quick ]] || continue
            target=$directory/${file#"$source"/}
            mkdir -p "$(dirname "$target")"
            cp "$file" "$target"
        done
    done
}

# save PATTERN...: saves files of the last command.
save() {
    save_from "$scratch/run" "$@"
}

# save_run PATTERN...: saves files of its only run, as a bare run directory.
save_run() {
    save_from "$scratch/run"/*-r1 "$@"
}

# save_all [PATTERN...]: replaces the summary and all runs, and saves these files as well.
save_all() {
    [[ -n $quick ]] || rm -rf "$directory"/*-r[0-9]*/
    save summary.json '*/result.json' "$@"
}

main "$@"
