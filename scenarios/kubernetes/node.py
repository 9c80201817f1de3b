"""A Kubernetes cluster with one real node: containerd, runc, a kubelet and kube-proxy.

The control plane runs in the sandbox, whose only link leads to the node. So the node can reach no registry, and no other host.
"""

import shutil
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from scenarios.deploy.kube import Kubernetes
from scenarios.deploy.sandbox import LOGS, Sandbox, run, wait_for
from scenarios.kubernetes import admission
from scenarios.kubernetes.isolation import Isolation

SANDBOX_ADDRESS = "10.77.0.1"
NODE_ADDRESS = "10.77.0.2"
LOAD_BALANCERS = "10.77.1"
PODS = "10.77.2.0/24"
PAUSE_IMAGE = "localhost/pause:1"
SOCKET = "/run/containerd/containerd.sock"
# A kubelet sets these for the whole machine if it can.
MACHINE_SETTINGS = ["vm/overcommit_memory", "vm/panic_on_oom", "kernel/panic", "kernel/panic_on_oops", "kernel/keys/root_maxkeys"]

CONTAINERD = """version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{pause}"
# These three need privileges that a user namespace does not have.
restrict_oom_score_adj = true
disable_apparmor = true
disable_hugetlb_controller = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "{plugins}"
conf_dir = "{networks}"
"""
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "featureGates": {"KubeletInUserNamespace": True},
    "containerRuntimeEndpoint": f"unix://{SOCKET}",
    "enableServer": False,
    "authentication": {"webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"},
    "failSwapOn": False,
    "clusterDNS": [SANDBOX_ADDRESS],
    "clusterDomain": "cluster.local",
    "resolvConf": "",
    "makeIPTablesUtilChains": False,
    "volumePluginDir": "/var/lib/kubelet/volume-plugins",
    # The disk is the machine's, so it may be nearly full, and a deleted image could not be pulled again.
    "evictionHard": {"memory.available": "100Mi"},
    "imageGCHighThresholdPercent": 100,
    # By default, a changed secret takes over a minute to reach the pods.
    "syncFrequency": "10s",
}
PROXY = {
    "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
    "kind": "KubeProxyConfiguration",
    "mode": "nftables",
    "clusterCIDR": PODS,
    # Zero leaves these kernel parameters unchanged.
    "conntrack": {"maxPerCore": 0, "tcpEstablishedTimeout": "0s", "tcpCloseWaitTimeout": "0s"},
}
NETWORK = {
    "cniVersion": "0.4.0",
    "name": "pods",
    "plugins": [{"type": "ptp", "ipam": {"type": "host-local", "subnet": PODS, "routes": [{"dst": "0.0.0.0/0"}]}}],
}


def read_machine_settings() -> list[str]:
    return [Path("/proc/sys", name).read_text() for name in MACHINE_SETTINGS]


def is_ready(item: Any) -> bool:
    return any((it["type"], it["status"]) == ("Ready", "True") for it in item["status"].get("conditions", []))


class Node:
    def __init__(self, box: Sandbox, tools: Path) -> None:
        """`tools` has the folder `node` that `need_kubernetes_node` fills."""
        self.box = box
        self.settings_before = read_machine_settings()
        # The node's users cannot enter the home folder of the machine's root.
        box.folder.chmod(0o777)
        (box.folder / "tools").mkdir()
        box.mount(tools, box.folder / "tools")
        self.programs = box.folder / "tools/node/usr"
        search_path = f"{self.programs}/bin:{self.programs}/sbin:/usr/sbin:/usr/bin:/sbin:/bin"
        self.isolation = Isolation(box, self.programs / "bin/catatonit", search_path)
        self._mount_state(tools)
        self._connect()
        self.kube = Kubernetes(box, SANDBOX_ADDRESS, *admission.FLAGS)
        admission.add_policies(self.kube)
        self.kube.start_controllers("*")
        self._start_daemons()

    def import_image(self, buildah: Callable[..., str], image: str, *names: str) -> None:
        """Copies an image from buildah's storage to the node, where it gets all the names."""
        archive = self.box.folder / "image.tar"
        buildah("push", image, f"docker-archive:{archive}:{names[0]}")
        archive.chmod(0o644)
        images = partial(self.isolation.run, "ctr", "--namespace=k8s.io", "images")
        images("import", archive)
        archive.unlink()
        for name in names[1:]:
            images("tag", names[0], name)

    def import_pause_image(self, buildah: Callable[..., str]) -> None:
        container = buildah("from", "scratch").strip()
        buildah("copy", container, self.programs / "bin/catatonit", "/pause")
        buildah("config", '--entrypoint=["/pause", "-P"]', container)
        buildah("commit", container, "pause")
        self.import_image(buildah, "pause", PAUSE_IMAGE)

    def cut_off(self, addresses: list[str]) -> None:
        """Drops all packets to and from these pods, as if their machines had lost power."""
        pods = ", ".join(addresses)
        chain = f"type filter hook forward priority 0; ip saddr {{ {pods} }} drop; ip daddr {{ {pods} }} drop;"
        self.isolation.run("nft", f"table ip lost {{ chain forward {{ {chain} }}; }}")

    def check_isolation(self) -> None:
        assert read_machine_settings() == self.settings_before
        assert self.isolation.run("cat", "/proc/self/uid_map").split()[1] != "0"
        assert {line.split()[1].partition("@")[0].rstrip(":") for line in run("ip", "-o", "link", "show", "up").splitlines()} == {"lo", "node"}
        pulls = [event for event in self.kube.call("api/v1/events")["items"] if event["reason"] == "Pulling"]
        assert not pulls, pulls

    def _mount_state(self, tools: Path) -> None:
        """Gives the node its own folders for state and logs. The logs of the remaining pods are kept at the end."""
        self.isolation.run("hostname", "node")
        for folder in ("/run", Path.home()):
            self.isolation.run("mount", "-t", "tmpfs", "tmpfs", folder)
        # runc loads its libraries from the path at which it was installed.
        self.isolation.run("mount", "--mkdir", "--bind", self.box.folder / "tools", tools)
        self.isolation.run("mount", "--bind", self.isolation.create_folder("node-state"), "/var/lib")
        logs = self.isolation.create_folder("node-logs")
        self.isolation.run("mount", "--bind", logs, "/var/log")
        self.isolation.run("mkdir", "/var/log/pods")
        self.box.stack.callback(shutil.copytree, logs / "pods", LOGS / "pods")
        self.isolation.run("mount", "--make-rshared", "/")

    def _connect(self) -> None:
        for command in (
            f"link add node type veth peer name eth0 netns {self.isolation.pid}",
            f"address add {SANDBOX_ADDRESS}/24 dev node",
            "link set node up",
            f"route add {LOAD_BALANCERS}.0/24 via {NODE_ADDRESS}",
            f"route add {PODS} via {NODE_ADDRESS}",
        ):
            run("ip", *command.split())
        for command in ("link set lo up", f"address add {NODE_ADDRESS}/24 dev eth0", "link set eth0 up", f"route add default via {SANDBOX_ADDRESS}"):
            self.isolation.run("ip", *command.split())

    def _start_daemons(self) -> None:
        box = self.box
        kubeconfig = box.write("node-kubeconfig", self.kube.write_kubeconfig().read_text())
        networks = box.write("networks/pods.conflist", NETWORK).parent
        containerd = CONTAINERD.format(pause=PAUSE_IMAGE, plugins=self.programs / "lib/cni", networks=networks)
        self.isolation.start("containerd", "containerd", f"--config={box.write('containerd.toml', containerd)}")
        wait_for("containerd", lambda: self.isolation.run("ctr", "version"))
        self.isolation.start("kubelet", "kubelet", f"--config={box.write('kubelet.json', KUBELET)}", f"--kubeconfig={kubeconfig}", f"--node-ip={NODE_ADDRESS}")
        proxy = box.write("proxy.json", {**PROXY, "clientConnection": {"kubeconfig": str(kubeconfig)}})
        self.isolation.start("kube-proxy", "kube-proxy", f"--config={proxy}")

        def is_node_ready() -> bool:
            box.processes.require_running()
            return is_ready(self.kube.call("api/v1/nodes/node"))

        wait_for("the node is ready", is_node_ready)
