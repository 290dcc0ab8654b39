#!/usr/bin/env bash
# Runs a command against a real single-node Kubernetes cluster:
#
#   .ci/checks/fleet/kubernetes.sh PROGRAM COMMAND...
#
# PROGRAM (rumormill) is imported as the image localhost/rumormill:test with the Containerfile's path, user
# and entry point, so no registry is needed. COMMAND gets KUBECONFIG, and kubectl in its PATH.
#
# The script needs root, cgroup v1, iproute2, openssl, Debian's apt-get, and micromamba. It installs nothing:
# all programs are unpacked into a temporary directory. Kubernetes runs in its own namespaces and control
# groups, cannot change the settings of the machine, and ends with the command. Exit code 69 means that
# Kubernetes cannot run here. The last line then has the reason.
set -euo pipefail

CONTAINERFILE=$(dirname "$(realpath "${BASH_SOURCE[0]}")")/../../../crates/backends/fleet/Containerfile
CONTROLLERS=(cpu cpuacct cpuset memory devices freezer blkio pids systemd)
# Later versions reject cgroup v1.
VERSION=1.34
DEBIAN_PACKAGES=(containerd runc containernetworking-plugins etcd-server busybox-static)
# The startup timeout for each Kubernetes component.
MAX_START_SECONDS=90

unavailable() {
    echo "$1" >&2
    exit 69
}

outside() {
    local controller code=0
    ((EUID == 0)) || unavailable "Kubernetes needs root"
    for controller in "${CONTROLLERS[@]}"; do
        [[ -w /sys/fs/cgroup/$controller/cgroup.procs ]] || unavailable "this Kubernetes needs cgroup v1 with the controller $controller"
    done

    STATE=$(mktemp -d -t rmk.XXXXXX)
    export STATE
    CGROUPS=()
    trap clean_up EXIT
    download >"$STATE/download.log" 2>&1 || unavailable "cannot download Kubernetes: $(tail -n 1 "$STATE/download.log")"
    make_cgroups || unavailable "cannot create control groups"

    (
        for group in "${CGROUPS[@]}"; do echo $BASHPID >"$group/cgroup.procs"; done
        exec unshare --pid --fork --kill-child --mount-proc --mount --net --uts --ipc --cgroup "$0" --inside "$@"
    ) &
    NAMESPACES=$!
    wait "$NAMESPACES" || code=$?
    NAMESPACES=
    [[ -e $STATE/ready ]] || unavailable "Kubernetes did not start on this machine"
    return "$code"
}

download() {
    local package
    timeout 5m micromamba create --quiet --yes --prefix "$STATE/conda" --channel conda-forge \
        "kubernetes-server=$VERSION" "kubernetes-node=$VERSION" "kubernetes-client=$VERSION" || return
    (cd "$STATE" && timeout 5m apt-get download "${DEBIAN_PACKAGES[@]}") || return
    for package in "$STATE"/*.deb; do
        dpkg-deb --extract "$package" "$STATE/debian" || return
    done
}

# Creates a child of each of this process's cgroups, which Kubernetes sees as the root.
make_cgroups() {
    local controller parent file
    for controller in "${CONTROLLERS[@]}" unified; do
        parent=/sys/fs/cgroup/$controller$(sed -nE "s/^[0-9]+:(name=)?${controller/unified/}://p" /proc/self/cgroup)
        [[ $controller != unified || -d $parent ]] || continue
        mkdir "$parent/rmk$$" || return
        CGROUPS+=("$parent/rmk$$")
        if [[ $controller == cpuset ]]; then
            for file in cpuset.cpus cpuset.mems; do cat "$parent/$file" >"$parent/rmk$$/$file" || return; done
        fi
    done
}

# Killing the namespace's init process kills all others. Their cgroups can be removed once they have exited.
clean_up() {
    local try group
    [[ -z ${NAMESPACES:-} ]] || kill -KILL "$NAMESPACES" || true
    for group in "${CGROUPS[@]}"; do
        for ((try = 0; try < 50; try++)); do
            if find "$group" -depth -type d -exec rmdir {} + 2>/dev/null; then break; fi
            sleep 0.2
        done
    done
    rm -rf "$STATE" || true
}

inside() {
    local program
    program=$(realpath "$1")
    shift
    export PATH=$STATE/conda/bin:$STATE/debian/usr/bin:$STATE/debian/usr/sbin:$PATH KUBECONFIG=$STATE/kubeconfig KUBECACHEDIR=$STATE/cache
    # No proxy can be reached from here.
    unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY
    cd "$STATE"
    isolate
    configure
    start "$program"
    touch ready
    echo "Kubernetes is ready after $SECONDS s"
    cd "$OLDPWD"
    "$@"
}

isolate() {
    local controller directory setting file
    # This stays inside the namespace, because unshare has made all mounts private.
    mount --make-rshared /
    mount -t tmpfs tmpfs /sys/fs/cgroup
    for controller in "${CONTROLLERS[@]}"; do
        mkdir "/sys/fs/cgroup/$controller"
        mount -t cgroup -o "${controller/systemd/none,name=systemd}" cgroup "/sys/fs/cgroup/$controller"
    done
    for directory in /run /var/log /var/lib; do mount -t tmpfs tmpfs "$directory"; done

    # The kubelet would change these settings for the whole machine. It gets files with the values that it
    # wants.
    for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
        kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
        file=$STATE/sysctl.${setting//\//.}
        echo "${setting#*=}" >"$file"
        mount --bind "$file" "/proc/sys/${setting%=*}"
    done

    hostname node1
    ip link set lo up
    ip link add eth0 type bridge
    ip address add 10.88.0.1/24 dev eth0
    ip link set eth0 up
    ip route add default dev eth0
}

configure() {
    local token
    mkdir cni
    cat >cni/pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods", "isGateway": true,
 "ipam": {"type": "host-local", "subnet": "10.89.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
END
    cat >containerd.toml <<END
version = 2
root = "$STATE/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:test"
restrict_oom_score_adj = true
disable_apparmor = true
cni = { bin_dir = "$STATE/debian/usr/lib/cni", conf_dir = "$STATE/cni" }
END
    # A full disk of the machine must neither evict pods nor remove the images.
    cat >kubelet.yaml <<END
---
{kind: KubeletConfiguration, apiVersion: kubelet.config.k8s.io/v1beta1, cgroupDriver: cgroupfs, failSwapOn: false, oomScoreAdj: 0,
 containerRuntimeEndpoint: "unix:///run/containerd/containerd.sock", makeIPTablesUtilChains: false, protectKernelDefaults: true,
 volumePluginDir: /var/lib/plugins, evictionHard: {memory.available: 10Mi}, imageGCHighThresholdPercent: 100,
 authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}, authorization: {mode: AlwaysAllow}}
END
    openssl genrsa -out accounts.key 2048 2>/dev/null
    token=$(openssl rand -hex 16)
    echo "$token,admin,1,system:masters" >tokens.csv
    cat >kubeconfig <<END
{kind: Config, apiVersion: v1, current-context: test, contexts: [{name: test, context: {cluster: test, user: admin}}],
 users: [{name: admin, user: {token: "$token"}}],
 clusters: [{name: test, cluster: {server: "https://127.0.0.1:6443", insecure-skip-tls-verify: true}}]}
END
}

# start PROGRAM: starts all parts of Kubernetes, and imports the images.
start() {
    etcd --data-dir /var/lib/etcd >etcd.log 2>&1 &
    containerd --config containerd.toml >containerd.log 2>&1 &
    # Without a controller manager, nothing creates service accounts or removes a new node's taint.
    kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir certs --token-auth-file tokens.csv --service-cluster-ip-range 10.90.0.0/24 \
        --service-account-key-file accounts.key --service-account-signing-key-file accounts.key --service-account-issuer test \
        --kubelet-preferred-address-types InternalIP --advertise-address 10.88.0.1 \
        --disable-admission-plugins ServiceAccount,TaintNodesByCondition >apiserver.log 2>&1 &
    await ctr version
    images "$1"
    await kubectl get --raw /readyz
    kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0 >scheduler.log 2>&1 &
    kubelet --config kubelet.yaml --kubeconfig kubeconfig --node-ip 10.88.0.1 --root-dir "$STATE/kubelet" --cert-dir "$STATE/certs" >kubelet.log 2>&1 &
    await kubectl wait --for condition=Ready node/node1 --timeout 2s
    # A pod without rumormill shows that this machine can run containers.
    await kubectl run first --image localhost/pause:test --overrides '{"apiVersion": "v1", "spec": {"terminationGracePeriodSeconds": 0}}'
    await kubectl wait --for condition=Ready pod/first --timeout 5s
    kubectl delete pod first >/dev/null
}

# await COMMAND...: repeats a command until it succeeds.
await() {
    local end=$((SECONDS + MAX_START_SECONDS))
    until "$@" >await.log 2>&1; do
        if ((SECONDS > end)); then
            tail -n 10 ./*.log >&2
            return 1
        fi
        sleep 0.5
    done
}

# images PROGRAM: imports the rumormill image and the pause image.
images() {
    local path
    path=$(sed -n 's|^COPY --from=build /install/bin/rumormill ||p' "$CONTAINERFILE")
    install -D -m 755 "$1" "rumormill$path"
    # The libraries of this machine stand for those of the base image. A static program has none.
    { ldd "$1" || true; } | sed -n 's|^[^/]*\(/[^ ]*\) (0x.*|\1|p' | xargs --no-run-if-empty cp --dereference --parents --target-directory rumormill
    # The loader needs its cache to find libraries outside its default directories.
    install -D -m 644 /etc/ld.so.cache rumormill/etc/ld.so.cache
    image rumormill "$(sed -n 's/^USER //p' "$CONTAINERFILE")" "$(sed -n 's/^ENTRYPOINT //p' "$CONTAINERFILE")"
    install -D -m 755 "$(find debian -name busybox -type f -path '*bin/*')" pause/bin/sleep
    image pause 65535 '["sleep", "86400"]'
}

# image DIRECTORY USER ENTRYPOINT: imports a directory as the image localhost/DIRECTORY:test.
image() {
    chmod -R a+rX "$1"
    tar -C "$1" -cf layer.tar .
    cat >config.json <<END
{"architecture": "$(dpkg --print-architecture)", "os": "linux",
 "config": {"User": "$2", "Entrypoint": $3, "Env": ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum layer.tar | cut -d' ' -f1)"]}}
END
    echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"localhost/$1:test\"], \"Layers\": [\"layer.tar\"]}]" >manifest.json
    tar -cf image.tar manifest.json config.json layer.tar
    ctr --namespace k8s.io images import image.tar >/dev/null
}

if (($# < 2)); then
    echo "usage: .ci/checks/fleet/kubernetes.sh PROGRAM COMMAND..." >&2
    exit 2
elif [[ $1 == --inside ]]; then
    inside "${@:2}"
else
    outside "$@"
fi
