"""Checks with Kubernetes' scheduler that the chart spreads replicas. The nodes are only objects, and run nothing."""

from collections import defaultdict
from functools import partial

from scenarios.deploy.chart_values import CHART, IMAGE, example
from scenarios.deploy.kube import Kubernetes
from scenarios.deploy.sandbox import run, sandbox, wait_for

COMPONENTS = ("frontend", "history", "matching", "worker", "gateway")
# Each pool has nodes with a zone and a number of CPUs. Without a rule, the scheduler prefers large nodes.
POOLS = {
    "zones": {"large": ("a", 64), "medium": ("a", 32), "small": ("b", 1)},
    "no-zones": {"large": ("", 64), "small": ("", 1)},
    "single": {"only": ("", 64)},
}


def add_nodes(kube: Kubernetes, pool: str) -> None:
    for size, (zone, cpus) in POOLS[pool].items():
        name = f"{pool}-{size}"
        labels = {"pool": pool, "kubernetes.io/hostname": name} | ({"topology.kubernetes.io/zone": zone} if zone else {})
        resources = {"cpu": str(cpus), "memory": f"{2 * cpus}Gi", "pods": "100"}
        kube.call("api/v1/nodes", "POST", {"metadata": {"name": name, "labels": labels}, "status": {"capacity": resources}})
        # The API server taints a new node until its kubelet reports.
        kube.call(f"api/v1/nodes/{name}", "PATCH", {"spec": {"taints": None}})


def placement(kube: Kubernetes, pool: str) -> dict[str, list[str]] | None:
    """Returns the nodes of each component, once all its pods are scheduled."""
    nodes = defaultdict(list)
    for pod in kube.resource(pool, "pods")["items"]:
        if node := pod["spec"].get("nodeName"):
            nodes[pod["metadata"]["labels"]["app.kubernetes.io/component"]].append(node.removeprefix(f"{pool}-"))
    return nodes if all(len(nodes[component]) == 2 for component in COMPONENTS) else None


def main() -> None:
    with sandbox() as box:
        kube = Kubernetes(box)
        kube.start_controllers("deployment-controller,replicaset-controller,serviceaccount-controller")
        for pool, sizes in POOLS.items():
            add_nodes(kube, pool)
            values = [
                f"--set=server.nodeSelector.pool={pool},gateway.nodeSelector.pool={pool}",
                "--set=gateway.enabled=true,gateway.clusters={west:7233},server.console.enabled=false,schema.enabled=false,pairing.peers=null",
            ]
            run("helm", "install", "west", CHART, "-n", pool, "--create-namespace", *kube.helm_flags, IMAGE, example("west"), *values)
            nodes = wait_for(f"the pods in the pool {pool} are scheduled", partial(placement, kube, pool))
            assert nodes
            if "small" in sizes:
                # That node is the only other one, or the only one in another zone.
                assert all(nodes[component].count("small") == 1 for component in COMPONENTS), nodes


if __name__ == "__main__":
    main()
