#!/usr/bin/env bash
# Regenerates the results in bench-results/ that the documentation quotes.
#
#   scripts/regenerate-results.sh [NAME...]   regenerates the named results, or all
#   scripts/regenerate-results.sh --list      lists the names, with a description and the time on two cores
#   scripts/regenerate-results.sh --quick     smoke-tests all of them at a small size, without saving
#
# RUMORMILL names the program. Without it the script builds one. Afterward, run scripts/docs/update-docs.py to
# regenerate the tables and plots. Simulations give the same values on any machine, but runs in real time need
# an otherwise idle one.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# Name, minutes, description. The name is that of a function, and of a directory in bench-results/.
RESULTS="
compare 1 the default comparison and its recording (needs pyte)
compare-sim 1 the same in the simulator
partition 1 examples/partition.toml and the screenshot of its report (needs chromium and fonts-inter)
compare-10000 4 the README's comparison at 10,000 nodes, and its picture (needs chromium and fonts-inter)
classic 2 10,000 nodes that send their full state to one or three peers per second
failures 10 the sync strategies in a calm cluster, with crashes, in a rolling restart and under churn
sizes 3 the sync strategies from 10 to 1,000 nodes, at a fixed rate per cluster and per node
rates 2 the sync strategies by write rate and state size
regions 1 the sync strategies across six AWS regions
compression 3 full state and digests with and without zstd, from 100 to 10,000 nodes
zstd-cpu 2 the CPU time of 100 real nodes with and without zstd
optimizations 1 what zstd, digests, deltas, the dictionary and patches each save
strategies 3 version vectors, hash trees and IBLTs by cluster size and by write rate
node-cost 3 bandwidth, CPU and memory of 20 standalone nodes (needs network namespaces)
baselines 2 gossip, a central hub and a full mesh from 10 to 1,000 nodes
memberlist-1000 45 real memberlist and our node at 1,000 nodes, calm and in a rolling restart (needs Go)
intervals 1 the periodic strategies by sync interval
detection 2 detection latency and false positives vs. loss, 1,000 nodes
epidemics 1 rounds of push and push-pull with three kinds of calls
papers 6 the published experiments in examples/papers (needs the iroh feature)
backends 3 the same scenario in virtual time and on real nodes
real-10000 6 10,000 real nodes with delta sync (needs 10,100 open files)
real-10000-per-node 4 the same for 10 s, with one write per node per minute (needs 4 GB of memory)
sim-10000 4 the default comparison with 10,000 simulated nodes
partition-10000 8 a partition of 10,000 simulated nodes (needs 12 GB of memory)
sim-100000 8 100,000 simulated nodes with delta and delta-tree (needs 5 GB of memory)
hosts-10000 3 10,000 idle nodes on four test hosts vs. the simulation (needs root and sshd)
hosts-writes 2 the default workload and crashes on four test hosts vs. the simulation (needs root and sshd)
hosts-compare 7 compare with 40 nodes on four test hosts vs. one process (needs root and sshd)
cassandra 1 simulated Cassandra nodes
cassandra-real 9 real Cassandra nodes (needs scripts/install-cassandra.sh, and 7 GB of memory)
load 3 load tests of full-state and delta gossip on 10 Mbit/s links
real-load 15 three load tests of 100 real nodes with each of two kinds of values
machine-limit 30 real nodes vs. the floor benchmark
criterion 16 all criterion benchmarks, with their default measurement times
memberlist 2 the memberlist model in the scenarios that validate it
memberlist-real 40 the Go library and real Serf agents in the same scenarios (needs Go, serf and root)
coordinator 2 the throughput and incoming traffic of a coordinator with 50 agents
library 3 simulated and real memberlist (needs Go and golang-github-hashicorp-memberlist-dev)
"

main() {
    quick=
    case ${1:-} in
        --list)
            grep . <<<"$RESULTS" | while read -r name minutes what; do
                printf '%-20s %s (%s min)\n' "$name" "$what" "$minutes"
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
        cargo build --release --quiet -p rumormill --features iroh
        RUMORMILL=target/release/rumormill
    fi

    RUMORMILL=$(realpath "$(command -v "$RUMORMILL")")
    export RUMORMILL PYTHONDONTWRITEBYTECODE=1
    scratch=$(mktemp -d)
    images=docs/images
    [[ -z $quick ]] || images=$scratch
    trap 'rm -rf "$scratch"' EXIT
    for name in "${names[@]}"; do
        local started_at=$SECONDS
        directory=bench-results/$name
        "${name//-/_}"
        printf '%s: %d s\n' "$name" "$((SECONDS - started_at))"
    done
}

compare() {
    local recorder=$PWD/scripts/docs/record-demo.py
    (cd "$scratch" && "$recorder" "$RUMORMILL" compare ${quick:+--nodes 10} >recording.svg)
    mv "$scratch/recording.svg" "$images/demo.svg"
    save_from "$scratch"/runs/*-compare summary.json scenario.toml 'histograms/*.hlog'
}

compare_sim() {
    run compare --on sim ${quick:+--nodes 10}
    save summary.json scenario.toml
}

partition() {
    run run examples/partition.toml
    save summary.json scenario.toml
    screenshot "$scratch/run" report.png 1290
}

# usage: screenshot RESULT IMAGE HEIGHT
screenshot() {
    chromium --headless --no-sandbox --hide-scrollbars --window-size="1168,$3" --force-device-scale-factor=1.5 \
        --log-level=3 --screenshot="$images/$2" "$1/report.html"
}

compare_10000() {
    local nodes=10k
    [[ -z $quick ]] || nodes=301
    run compare --nodes "$nodes" --rate 1/min/node -d 10s
    save_report
    screenshot "$scratch/run" compare.png 588
}

# Every round sends the same state, so a short run is enough.
classic() {
    local nodes=10k
    [[ -z $quick ]] || nodes=20
    run run --on sim --nodes "$nodes" --sync full --fanout 1,3 --values random,json -d 5s \
        --set phases.crash_round=false
    save summary.json scenario.toml
}

failures() {
    local home=$directory name
    for name in calm crash restarts churn; do
        run compare "$home/$name.toml" ${quick:+--nodes 25 --runs 1}
        directory=$home/$name save summary.json scenario.toml
    done
}

sizes() {
    local nodes=10,100,1k
    [[ -z $quick ]] || nodes=10,20
    run compare --on sim --nodes "$nodes" --rate 10,1/min/node \
        --set phases.crash_round=false
    save summary.json scenario.toml
}

rates() {
    run compare --on sim --sync full,delta,delta-tree --state-size 1024B,128B --rate 1,10,100,1k ${quick:+--nodes 10} \
        --set phases.crash_round=false
    save summary.json scenario.toml
}

regions() {
    run compare --on sim --topology aws-6 ${quick:+--nodes 12}
    save summary.json scenario.toml
}

compression() {
    local nodes=100,1k,10k
    [[ -z $quick ]] || nodes=20
    run compare --on sim --nodes "$nodes" --sync full,digest,delta --set node.compression=zstd,none \
        --set phases.crash_round=false
    save summary.json scenario.toml
}

# CPU time is noisy on a shared machine.
zstd_cpu() {
    local runs=12
    [[ -z $quick ]] || runs=1
    run compare --sync full,digest,delta --set node.compression=zstd,none --runs "$runs" ${quick:+--nodes 10} \
        --set phases.crash_round=false
    save summary.json scenario.toml
}

optimizations() {
    local home=$directory changes=(--value-size 1kB --change 5%)
    local common=(compare --on sim --runs 1 ${quick:+--nodes 10} --set phases.crash_round=false --set 'node.patches=false,true')

    run "${common[@]}" --set node.compression=none,zstd,dictionary
    directory=$home/default save summary.json scenario.toml
    run "${common[@]}" "${changes[@]}" --set node.compression=none,zstd,dictionary
    directory=$home/changes save summary.json scenario.toml
    run "${common[@]}" "${changes[@]}" --sync delta --writers 1 --rate 100 --set workload.delete_fraction=0,0.2
    directory=$home/deletes save summary.json scenario.toml
}

strategies() {
    local home=$directory nodes=10,100,1k,10k
    local common=(compare --on sim --sync 'digest,delta,merkle,iblt' --runs 1 --set phases.crash_round=false)
    [[ -z $quick ]] || nodes=10,20

    run "${common[@]}" --nodes "$nodes"
    directory=$home/sizes save summary.json scenario.toml
    run "${common[@]}" --rate 0.1,1,10,100,1k ${quick:+--nodes 10}
    directory=$home/rates save summary.json scenario.toml
}

node_cost() {
    [[ -z $quick ]] || return 0
    run compare --program rumormill-node --sync full,delta --nodes 20
    save summary.json scenario.toml
}

baselines() {
    local home=$directory nodes=10,100,1k protocol
    [[ -z $quick ]] || nodes=10,20
    for protocol in central all-to-all; do
        run run --on sim --nodes "$nodes" --protocol "$protocol" --runs 1 --set phases.crash_round=false
        directory=$home/$protocol save summary.json scenario.toml
    done
}

# The scenarios and the adapter are those of the league, and so are the two tuned configurations.
memberlist_1000() {
    local home=$directory league=benches/league nodes=1k scenario name
    [[ -z $quick ]] || nodes=30
    (cd "$league/entries/memberlist" &&
        ../../../../examples/library/go/build.sh . "$scratch/memberlist" memberlist.go ../../../../examples/library/go/transport.go)
    local -A variants=(
        [memberlist]='--library memberlist'
        [memberlist-fast]='--library memberlist --set node.gossip_interval=20ms --set node.probe_interval=500ms
            --set node.probe_timeout=250ms --set node.suspicion_mult=16'
        [memberlist-cheap]='--library memberlist --set node.gossip_interval=400ms --set node.probe_interval=3s
            --set node.push_pull_interval=2m --set node.udp_buffer_size=8000 --set node.retransmit_mult=3'
        [delta-tree]='--sync delta-tree --fidelity quic'
        [delta]='--sync delta --interval 125ms --fidelity quic'
    )
    # Real memberlist is slow at this size, so the rolling restart is half as long as the league's.
    local -A options=([services]='--loss 0' [restarts]='--set fault.nodes=10 --set fault.over=30s --duration 30s')
    for scenario in services restarts; do
        for name in "${!variants[@]}"; do
            # shellcheck disable=SC2086 # Word splitting is intended.
            PATH=$scratch:$PATH run run "$league/scenarios/$scenario.toml" --on sim --nodes "$nodes" --runs 3 \
                ${options[$scenario]} ${variants[$name]}
            directory=$home/$scenario/$name save summary.json
        done
    done
}

intervals() {
    run compare --on sim --sync full,delta,delta-push --interval 500ms,1s,2s ${quick:+--nodes 10} \
        --set phases.crash_round=false
    save summary.json scenario.toml
}

detection() {
    run run "$directory/scenario.toml" --on sim --fidelity quic ${quick:+--nodes 40 --duration 65s --repetitions 1}
    save summary.json
}

epidemics() {
    local spread calls
    for spread in push push-pull; do
        for calls in rounds poisson periodic; do
            "$RUMORMILL" epidemic --nodes 1k --repetitions 300 --spread "$spread" --calls "$calls" --json >"$scratch/$spread-$calls.json"
        done
    done
    save_from "$scratch" 'push-*.json'
}

papers() {
    local results=$directory file library
    for file in examples/papers/*.toml; do
        [[ -z $quick || $file == */swim-load.toml ]] || continue
        # A scenario that needs an adapter names it in its first comment.
        library=$(sed -n 's/^#.* --library "\(.*\)"$/\1/p' "$file")
        run run "$file" ${library:+--library "$library"}
        directory=$results/$(basename "$file" .toml)
        save summary.json
        [[ -n $library ]] || save scenario.toml
    done
}

backends() {
    run compare "$directory/scenario.toml" --on sim,local --clock real --fidelity quic ${quick:+--nodes 40 --duration 115s}
    save summary.json
}

real_10000() {
    local nodes=10k
    [[ -z $quick ]] || nodes=20
    run run --nodes "$nodes" --sync delta "$@"
    save_report
}

real_10000_per_node() {
    real_10000 --rate 1/min/node --duration 10s
}

sim_10000() {
    local nodes=10k
    [[ -z $quick ]] || nodes=20
    run compare --on sim --nodes "$nodes"
    save summary.json scenario.toml
}

partition_10000() {
    local nodes=10k
    [[ -z $quick ]] || nodes=20
    run run --on sim --runs 1 --preset partition --nodes "$nodes"
    save_report
}

sim_100000() {
    local home=$directory nodes=100k sync
    [[ -z $quick ]] || nodes=20
    for sync in delta delta-tree; do
        run run --on sim --nodes "$nodes" --sync "$sync" --duration 10s
        directory=$home/$sync save summary.json scenario.toml 'histograms/*.hlog'
    done
}

hosts_10000() {
    local nodes=10000
    [[ -z $quick ]] || nodes=20
    hosts_versus sim run --preset idle --values random --sync delta-tree --nodes "$nodes" --duration 30s
}

# With more nodes, the crashes saturate two 2 GHz cores.
hosts_writes() {
    local nodes=500
    [[ -z $quick ]] || nodes=20
    hosts_versus sim run --nodes "$nodes" --sync delta
}

hosts_compare() {
    local duration=20s
    [[ -z $quick ]] || duration=5s
    hosts_versus local compare --nodes 40 --duration "$duration" --clock real
}

# hosts_versus BACKEND ARGUMENT...: runs a command on four sshd hosts in network namespaces and on BACKEND.
# Fails unless all runs are valid and their bandwidths agree within 5%.
hosts_versus() {
    local results=$directory backend=$1 program=$RUMORMILL
    shift

    RUMORMILL=on_test_hosts run "$@" --repetitions 1
    directory=$results/hosts
    save_all '*/histograms.hlog'

    run "$@" --repetitions 1 --on "$backend"
    directory=$results/$backend
    save_all
    [[ -n $quick ]] || scripts/compare-bandwidth.py "$results/$backend" "$results/hosts"
}

# on_test_hosts ARGUMENT...: runs $program as the coordinator of four temporary hosts.
on_test_hosts() {
    # shellcheck disable=SC2016
    .ci/checks/fleet/hosts.sh run 4 sh -c 'exec "$@" --hosts "$HOSTS" --ssh-config "$SSH_CONFIG"' sh "$program" "$@"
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

# CI replays the steps at the initial rate, which are cheap.
load() {
    run load --nodes 10 --on sim --sync full,delta ${quick:+--max-rate 10}
    [[ -n $quick ]] || rm -rf "$directory"
    save summary.json '*-writes_per_second=10-r1/result.json'
}

# The two kinds take turns, so that a slow spell of the machine doesn't affect only one.
real_load() {
    local home=$directory number
    for number in 1 2 3; do
        run load --nodes 100 ${quick:+--max-rate 10}
        directory=$home/random-$number save summary.json scenario.toml
        run load --nodes 100 --values json --value-size 128B ${quick:+--max-rate 10}
        directory=$home/json-$number save summary.json scenario.toml
    done
}

machine_limit() {
    [[ -z $quick ]] || return 0
    scripts/machine-limit.py --out "$scratch" >"$scratch/table.md"
    save_timings measurements.json table.md
}

criterion() {
    [[ -z $quick ]] || return 0
    CRITERION_HOME=$scratch/criterion cargo bench --locked --quiet -- --noplot >/dev/null
    scripts/criterion-table.py "$scratch/criterion" --json >"$scratch/timings.json"
    save_timings timings.json
}

memberlist() {
    scripts/compare-memberlist.py model ${quick:+--runs 1 --out "$scratch"}
}

memberlist_real() {
    [[ -z $quick ]] || return 0
    scripts/compare-memberlist.py go
    scripts/compare-memberlist.py serf
}

coordinator() {
    [[ -z $quick ]] || return 0
    cargo bench --locked --quiet --bench coordinator >"$scratch/output.txt"
    save_timings output.txt
}

library() {
    local scenarios=$directory debian=/usr/share/gocode nodes
    GO111MODULE=off GOPATH=$debian examples/library/go/build.sh "$debian/src/github.com/hashicorp/memberlist" "$scratch/ml"
    for nodes in 100 1000; do
        [[ -z $quick ]] || nodes=20
        PATH=$scratch:$PATH run compare "$scenarios/crash.toml" --protocol memberlist --library ml --nodes "$nodes" --repetitions 1
        directory=$scenarios/$nodes
        save_all
    done
}

# run ARGUMENT...: runs the program with a temporary result directory. An invalid result (exit code 3) is
# only acceptable in a smoke test.
run() {
    local code=0
    rm -rf "$scratch/run"
    "$RUMORMILL" "$@" --quiet --out "$scratch/run" >/dev/null || code=$?
    [[ $code == 0 || $code == 3 && -n $quick ]] || { echo "regenerate-results: rumormill $* exited with code $code" >&2; return 1; }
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

# save_timings FILE...: saves files that don't name their machine, along with a description of it.
save_timings() {
    local commit
    commit=$(git rev-parse --short HEAD)
    git diff --quiet HEAD -- 'Cargo.*' '*.rs' || commit+=-dirty
    printf '%s, %d cores, %s, Rust %s, commit %s\n' "$(sed -n '/^model name/{s/.*: //p;q}' /proc/cpuinfo)" "$(nproc)" \
        "$(uname -sm)" "$(rustc --version | cut -d' ' -f2)" "$commit" >"$scratch/machine.txt"
    save_from "$scratch" "$@" machine.txt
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

# Saves everything that `rumormill report` needs to rebuild the whole HTML report.
save_report() {
    save_all scenario.toml 'histograms/*.hlog' '*/histograms.hlog' '*/series.csv'
}

main "$@"
