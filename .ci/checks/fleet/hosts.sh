#!/usr/bin/env bash
# Creates test hosts on this machine. Each host is a network namespace, with its own sshd if one is installed.
# A bridge connects them. The script needs root and iproute2.
#
#   .ci/checks/fleet/hosts.sh up N        creates N hosts, and prints how to use them
#   .ci/checks/fleet/hosts.sh down NAME   removes the hosts of that name, and kills their processes
#   .ci/checks/fleet/hosts.sh run N CMD   creates N hosts, runs a command, and removes the hosts
#
# The bridge has its own namespace, the head, where coordinators run. No packets leave these namespaces, so
# several groups of hosts can coexist. The command gets these environment variables:
#   HOSTS        the addresses of the hosts, separated by commas
#   HOSTS_NAME   the namespace of the head; the hosts have the same name with -1, -2 and so on
#   HOSTS_HEAD   the address of the head
#   HOSTS_STATE  a temporary directory, which is removed with the hosts
#   SSH_CONFIG   the configuration file for ssh
set -euo pipefail

SUBNET=10.77.0

main() {
    case "${1:-} $#" in
        "up 2") up "$2" && usage_of ;;
        "down 2") down "$2" ;;
        "run "[3-9]* | "run "[1-9][0-9]*) run "${@:2}" ;;
        *) echo "usage: .ci/checks/fleet/hosts.sh up N | down NAME | run N COMMAND..." >&2; return 2 ;;
    esac
}

up() {
    local count=$1 number
    if ! [[ $count =~ ^[0-9]+$ ]] || ((count < 1 || count > 250)); then
        echo "hosts: N must be from 1 to 250, but is $count" >&2
        return 2
    fi

    HOSTS_NAME=rmh$$
    HOSTS_STATE=/tmp/$HOSTS_NAME
    HOSTS_HEAD=$SUBNET.254
    # Only the owner can list the directory, which contains keys. All users can reach the sockets in it.
    mkdir -m 711 "$HOSTS_STATE"
    # After an error, everything that was created is removed.
    trap 'down "$HOSTS_NAME"' ERR

    ip netns add "$HOSTS_NAME"
    ip -n "$HOSTS_NAME" link set lo up
    ip -n "$HOSTS_NAME" link add hosts type bridge
    ip -n "$HOSTS_NAME" link set hosts addrgenmode none
    ip -n "$HOSTS_NAME" address add "$HOSTS_HEAD/24" dev hosts
    ip -n "$HOSTS_NAME" link set hosts up

    HOSTS=
    for ((number = 1; number <= count; number++)); do
        host "$number"
        HOSTS+=${HOSTS:+,}$SUBNET.$number
    done
    SSH_CONFIG=$HOSTS_STATE/ssh_config
    if [[ -x /usr/sbin/sshd ]]; then
        daemons "$count"
    fi
    trap - ERR
}

# host NUMBER: creates a host. Its interfaces do not merge packets (gso_max_segs 1), so their counters count
# each packet.
host() {
    local space=$HOSTS_NAME-$1 outer=host$1
    ip netns add "$space"
    ip -n "$HOSTS_NAME" link add "$outer" gso_max_segs 1 type veth peer name eth0 netns "$space" gso_max_segs 1
    # The interfaces have no IPv6 address. Otherwise the kernel's own IPv6 packets would be counted as well.
    ip -n "$HOSTS_NAME" link set "$outer" addrgenmode none
    ip -n "$space" link set eth0 addrgenmode none
    ip -n "$HOSTS_NAME" link set "$outer" master hosts up
    ip -n "$space" link set lo up
    ip -n "$space" address add "$SUBNET.$1/24" dev eth0
    ip -n "$space" link set eth0 up
}

# daemons COUNT: starts an sshd in each host, and creates the key that it accepts.
daemons() {
    local number
    mkdir -p /run/sshd
    ssh-keygen -q -t ed25519 -N '' -f "$HOSTS_STATE/host_key"
    ssh-keygen -q -t ed25519 -N '' -f "$HOSTS_STATE/user_key"
    cat >"$HOSTS_STATE/sshd_config" <<CONFIG
HostKey $HOSTS_STATE/host_key
AuthorizedKeysFile $HOSTS_STATE/user_key.pub
PasswordAuthentication no
KbdInteractiveAuthentication no
PermitRootLogin prohibit-password
StrictModes no
UsePAM no
PidFile none
CONFIG
    cat >"$SSH_CONFIG" <<CONFIG
Host $SUBNET.*
    User $(id -un)
    IdentityFile $HOSTS_STATE/user_key
    IdentitiesOnly yes
    UserKnownHostsFile $HOSTS_STATE/known_hosts
    LogLevel ERROR
CONFIG
    for ((number = 1; number <= $1; number++)); do
        echo "$SUBNET.$number $(cat "$HOSTS_STATE/host_key.pub")" >>"$HOSTS_STATE/known_hosts"
        # Each host has its own directory for copies of rumormill.
        ip netns exec "$HOSTS_NAME-$number" /usr/sbin/sshd -f "$HOSTS_STATE/sshd_config" -E "$HOSTS_STATE/sshd.$number.log" \
            -o "ListenAddress=$SUBNET.$number" -o "SetEnv=XDG_CACHE_HOME=$HOSTS_STATE/cache-$number"
    done
}

usage_of() {
    echo "The hosts $HOSTS are ready. Use and remove them with"
    if [[ -e $SSH_CONFIG ]]; then
        echo "  ip netns exec $HOSTS_NAME rumormill run examples/fleet-demo.toml --hosts $HOSTS --ssh-config $SSH_CONFIG"
    fi
    echo "  .ci/checks/fleet/hosts.sh down $HOSTS_NAME"
}

# down NAME: removes the hosts, ignoring any that are already gone.
down() {
    local name=$1 space spaces
    if ! [[ $name =~ ^rmh[0-9]+$ ]]; then
        echo "hosts: $name is not the name of a group of hosts; \"up\" prints it" >&2
        return 2
    fi
    spaces=$(ip netns list | cut -d' ' -f1 | grep -E "^$name(-[0-9]+)?$" || true)
    for space in $spaces; do
        end "$space" TERM
    done
    for space in $spaces; do
        emptied "$space" || end "$space" KILL
        ip netns del "$space" || true
    done
    rm -rf "/tmp/$name"
}

# end SPACE SIGNAL: sends a signal to all processes in a namespace.
end() {
    local pid
    for pid in $(ip netns pids "$1"); do
        kill "-$2" "$pid" 2>/dev/null || true
    done
}

# emptied SPACE: waits up to 5 s until no process is left in the namespace.
emptied() {
    local attempt
    for ((attempt = 0; attempt < 50; attempt++)); do
        if [[ -z $(ip netns pids "$1") ]]; then
            return 0
        fi
        sleep 0.1
    done
    return 1
}

run() {
    local count=$1 code=0
    shift
    up "$count"
    # Remove the hosts even if this script is killed and its output pipe is closed.
    trap 'trap "" PIPE HUP INT TERM; down "$HOSTS_NAME"' EXIT
    export HOSTS HOSTS_NAME HOSTS_HEAD HOSTS_STATE SSH_CONFIG
    ip netns exec "$HOSTS_NAME" "$@" || code=$?
    return "$code"
}

main "$@"
