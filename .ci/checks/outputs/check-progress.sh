#!/usr/bin/env bash
# Checks in tmux that the progress bar leaves nothing behind, whether a run ends or is interrupted.
#
#   .ci/checks/outputs/check-progress.sh RUMORMILL
set -euo pipefail

program=$(realpath "$1")
home=$(mktemp -d)
terminal() {
    LANG=C.UTF-8 tmux -S "$home/socket" -f /dev/null "$@"
}
trap 'terminal kill-server; rm -rf "$home"' EXIT

# screen SESSION: prints the screen and its scrollback.
screen() {
    terminal capture-pane -p -S - -t "$1"
}

# wait_for SESSION PATTERN
wait_for() {
    for _ in {1..600}; do
        ! grep -Eq "$2" <<<"$(screen "$1")" || return 0
        sleep 0.1
    done
    screen "$1"
    return 1
}

# check SESSION COLUMNS KEY ARGUMENTS: runs the program, and presses the key once the live view has appeared.
check() {
    terminal new-session -d -s "$1" -x "$2" -y 20 -c "$home" "trap : INT; '$program' $4; echo ended; sleep 100"
    if [[ -n $3 ]]; then
        wait_for "$1" '^  bandwidth'
        terminal send-keys -t "$1" "$3"
    fi

    wait_for "$1" '^ended'
    if grep -E '^[0-9:]{8} |^  (bandwidth|cluster|machine) ' <<<"$(screen "$1")"; then
        echo "$1: the progress bar left these lines behind"
        return 1
    fi
    echo "$1: nothing left behind"
}

check finished 80 '' 'compare --on sim --nodes 50'
check interrupted 80 C-c 'run --nodes 5 --clock real --duration 10m'
check narrow 50 C-c 'load --nodes 5'
