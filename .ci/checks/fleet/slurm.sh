#!/usr/bin/env bash
# Runs a command in a Slurm cluster of test hosts:
#
#   .ci/checks/fleet/hosts.sh run 4 .ci/checks/fleet/slurm.sh COMMAND...
#
# Each host runs slurmd. The head runs slurmctld and munged. All files are in $HOSTS_STATE and are removed
# with the hosts. The script needs root and Debian's package slurm-wlm.
set -euo pipefail

main() {
    if (($# == 0)) || [[ -z ${HOSTS_NAME:-} ]]; then
        echo "usage: .ci/checks/fleet/hosts.sh run N .ci/checks/fleet/slurm.sh COMMAND..." >&2
        return 2
    fi
    SLURM_DIR=$HOSTS_STATE/slurm
    mkdir -m 755 "$SLURM_DIR"
    export SLURM_CONF=$SLURM_DIR/slurm.conf
    authentication
    configuration
    slurmctld -f "$SLURM_CONF" -L "$SLURM_DIR/slurmctld.log"
    local number
    for ((number = 1; number <= COUNT; number++)); do
        ip netns exec "$HOSTS_NAME-$number" slurmd -f "$SLURM_CONF" -N "host$number" -L "$SLURM_DIR/slurmd.$number.log"
    done
    await_nodes
    "$@"
}

# Starts munged with its own key and socket.
authentication() {
    dd if=/dev/urandom of="$SLURM_DIR/munge.key" bs=1024 count=1 status=none
    chmod 400 "$SLURM_DIR/munge.key"
    munged --key-file="$SLURM_DIR/munge.key" --socket="$SLURM_DIR/munge.socket" --pid-file="$SLURM_DIR/munge.pid" \
        --log-file="$SLURM_DIR/munge.log" --seed-file="$SLURM_DIR/munge.seed"
}

configuration() {
    local addresses number
    IFS=, read -ra addresses <<<"$HOSTS"
    COUNT=${#addresses[@]}
    cat >"$SLURM_CONF" <<CONFIG
ClusterName=hosts
SlurmctldHost=$(hostname -s)($HOSTS_HEAD)
MailProg=/bin/true
AuthType=auth/munge
CredType=cred/munge
AuthInfo=socket=$SLURM_DIR/munge.socket
SlurmUser=root
SlurmdUser=root
StateSaveLocation=$SLURM_DIR/state
SlurmdSpoolDir=$SLURM_DIR/spool.%n
SlurmctldPidFile=$SLURM_DIR/slurmctld.pid
SlurmdPidFile=$SLURM_DIR/slurmd.%n.pid
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
JobAcctGatherType=jobacct_gather/none
MpiDefault=none
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SchedulerType=sched/builtin
ReturnToService=2
SlurmdParameters=config_overrides
CONFIG
    for ((number = 1; number <= COUNT; number++)); do
        echo "NodeName=host$number NodeAddr=${addresses[number - 1]} CPUs=$(nproc) State=UNKNOWN"
    done >>"$SLURM_CONF"
    # Slurm looks for the version of cgroups if no plugin is set. It is not used here.
    echo "CgroupPlugin=cgroup/v1" >"$SLURM_DIR/cgroup.conf"
    echo "PartitionName=all Nodes=ALL Default=YES MaxTime=INFINITE State=UP" >>"$SLURM_CONF"
}

# Waits up to 30 s until all nodes are idle, so that srun can use them.
await_nodes() {
    local attempt
    for ((attempt = 0; attempt < 300; attempt++)); do
        if [[ $(timeout 5 sinfo --noheader --Node --states=idle 2>/dev/null | wc -l) == "$COUNT" ]]; then
            return 0
        fi
        sleep 0.1
    done
    echo "slurm: the nodes did not start within 30 s" >&2
    tail -n 5 "$SLURM_DIR"/*.log >&2
    return 1
}

main "$@"
