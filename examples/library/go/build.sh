#!/usr/bin/env bash
# Builds a library for `rumormill --library` from its sources.
#
#   examples/library/go/build.sh SOURCES OUT [--repair | FILE...]
#
# SOURCES is a checkout of one of these, and is left unmodified:
#   https://github.com/hashicorp/memberlist, where --repair applies the fix from found.md
#   https://github.com/hashicorp/serf
#   https://github.com/moby/moby, for Docker Swarm's NetworkDB
#   https://github.com/grafana/loki, for the key-value store and the ring of dskit
# With GO111MODULE=off, it is the directory of Debian's package, such as
# /usr/share/gocode/src/github.com/hashicorp/memberlist. Then GOPATH needs the libraries that it imports.
#
# For any other library, the FILEs are your adapter. SOURCES can also be a module of your own whose go.mod
# requires the library.
set -euo pipefail

main() {
    local here entries sources out home library files=("${@:3}")
    if (($# < 2)); then
        sed -n 's/^#   //p' "$0" >&2
        return 2
    fi
    here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
    entries=$here/../../../benches/league/entries
    sources=$1 out=$(realpath -m "$2")
    home=$(mktemp -d)
    # shellcheck disable=SC2064 # The local variable no longer exists when the trap runs.
    trap "rm -rf '$home'" EXIT
    library=$(sed -n 's/^module //p' "$sources/go.mod")
    copy=$home/src/$library
    mkdir -p "$copy"
    cp -r "$sources/." "$copy"
    # Go's module cache is read-only.
    chmod -R u+w "$copy"

    if [[ ${3:-} == --repair ]]; then
        repair "$here/repair"
        files=()
    fi
    if ((${#files[@]} == 0)); then
        files=("$here/transport.go")
        case $library in
            */serf) files+=("$entries/serf/serf.go") ;;
            */moby/*) files+=("$here/networkdb/networkdb.go") ;;
            */loki/*)
                files+=("$here/dskit/dskit.go")
                open_transport "$copy/vendor/github.com/grafana/dskit/kv/memberlist/tcp_transport.go"
                ;;
            *) files+=("$entries/memberlist/memberlist.go") ;;
        esac
    fi

    mkdir "$copy/rumormill"
    cp "$here/rumormill.go" "${files[@]}" "$copy/rumormill"
    cd "$copy"
    # An overlay cannot change a toolchain that Go has downloaded by itself.
    export GOTOOLCHAIN=local
    if [[ ${GO111MODULE:-} == off ]]; then
        export GOPATH=$home:${GOPATH:-}
    elif ! grep -Eq '^go 1\.(2[3-9]|[3-9][0-9])' go.mod; then
        # The adapter shares the library's language version, and virtual time needs the timers of Go 1.23.
        go get go@1.23.0
    fi
    seed_runtime "$here/random/random.go"
    go build -trimpath -overlay "$home/overlay.json" -o "$out" ./rumormill
}

# Patches Go's runtime for this build only, so that all randomness comes from rumormill's seed, including that
# of `crypto/rand`, maps, `select` and timers. It also disables preemption, and lets virtual time advance
# while a goroutine waits for a mutex.
seed_runtime() {
    local std file edits
    std=$(go env GOROOT)/src
    printf '{"Replace": {"%s": "%s"' "$std/runtime/random.go" "$1" >"$home/overlay.json"
    while IFS='|' read -r file edits; do
        mkdir -p "$home/std/${file%/*}"
        sed -E "$edits" "$std/$file" >"$home/std/$file"
        if cmp -s "$std/$file" "$home/std/$file"; then
            echo "build.sh: cannot patch $file of $(go version) to seed its random numbers" >&2
            return 1
        fi
        printf ', "%s": "%s"' "$std/$file" "$home/std/$file" >>"$home/overlay.json"
    done <<'END'
runtime/proc.go|s/^const haveSysmon = .*/const haveSysmon = false/
runtime/rand.go|s/^\tglobalRand.state.Init/\t*seed = [32]byte{}\n&/; s/^func rand\(.*/&\n\tif getg().bubble != nil { return nodesRand() }/
runtime/runtime2.go|s/return isIdleInSynctest\[w\]/& || w.isMutexWait()/
runtime/select.go|s/cheaprandn\(/randn(/
runtime/time.go|s/t.rand = cheaprand.*/if t.rand == 0 { t.rand = rand32() }/
runtime/vgetrandom_linux.go|s/^func vgetrandom\(.*/&\n\tfor i := range p { p[i] = byte(rand()) }\n\treturn len(p), true/
internal/sync/mutex.go|s/starvationThresholdNs = .*/starvationThresholdNs = 1 << 60/
END
    echo '}}' >>"$home/overlay.json"
}

# dskit always opens real sockets. Its configuration gets two fields, which replace net.ListenTCP and
# net.DialTimeout.
open_transport() {
    sed -i -e 's/^type TCPTransportConfig struct {/&\n\tListener net.Listener\n\tDial func(string, string, time.Duration) (net.Conn, error)/' \
        -e 's/tcpLn, err = net.ListenTCP("tcp", tcpAddr)/tcpLn = config.Listener/' \
        -e 's/conn, err = net.DialTimeout(/conn, err = t.cfg.Dial(/' "$1"
    if [[ $(grep -c -e 'Dial func' -e 'tcpLn = config.Listener' -e 't.cfg.Dial(' "$1") != 3 ]]; then
        echo "build.sh: cannot patch the TCP transport of this dskit version" >&2
        return 1
    fi
}

# Patches `suspectNode` to send a last ping when a suspicion expires, and shortens the suspicion by that
# ping's timeout.
repair() {
    cp "$1/last_ping.go" "$copy"
    sed -i -e 's/^\tmax := time.Duration(m.config.SuspicionMaxTimeoutMult) \* min$/&\n\tmin, max = min-m.config.ProbeTimeout, max-m.config.ProbeTimeout/' \
        -e '/fn := func(numConfirmations int)/,/^\t}$/{/nodeLock.Unlock()/,/if timeout {/s/if timeout {/if timeout \&\& !m.answersLastPing(state, changeTime) {/}' \
        "$copy/state.go"
    if [[ $(grep -c -e 'min-m.config.ProbeTimeout' -e 'answersLastPing' "$copy/state.go") != 2 ]]; then
        echo "build.sh: cannot patch suspectNode in this memberlist version" >&2
        return 1
    fi
}

main "$@"
