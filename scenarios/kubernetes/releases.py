"""Reads and disturbs the Helm releases that the guide has installed. The release NAME is in the namespace meridian-NAME."""

from typing import Any

from scenarios.deploy.sandbox import LOGS, run, wait_for
from scenarios.kubernetes.admission import write_contexts
from scenarios.kubernetes.node import Node

SITES = ("west", "east")
RELEASES = ("witness", *SITES)


def namespace_of(release: str) -> str:
    return f"meridian-{release}"


class Releases:
    def __init__(self, node: Node) -> None:
        self.kube = node.kube
        self.box = node.box
        self.kubeconfig = write_contexts(self.kube, RELEASES)

    def kubectl(self, release: str, *words: object) -> str:
        flags = [f"--kubeconfig={self.kubeconfig}", f"--cache-dir={self.box.folder}/kubectl", f"--context={release}"]
        return run("kubectl", *flags, "-n", namespace_of(release), *words)

    def pods(self, release: str, component: str | None = None) -> list[Any]:
        selector = f"?labelSelector=app.kubernetes.io/component={component}" if component else ""
        pods: list[Any] = self.kube.resource(namespace_of(release), f"pods{selector}")["items"]
        return pods

    def all_pods(self) -> list[Any]:
        return [pod for release in RELEASES for pod in self.pods(release)]

    def containers(self) -> set[str]:
        return {pod["status"]["containerStatuses"][0]["containerID"] for pod in self.all_pods()}

    def evict(self, release: str, pod: str) -> None:
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        self.kube.resource(namespace_of(release), f"pods/{pod}/eviction", "POST", eviction)

    def wait_for_rollouts(self) -> None:
        """Waits until each release has only ready pods of its present values."""
        for release in RELEASES:
            self.kubectl(release, "rollout", "status", "deployments,statefulsets", "--timeout=5m")
        wait_for("the old pods are gone", lambda: not any("deletionTimestamp" in pod["metadata"] for pod in self.all_pods()))

    def save_state(self) -> None:
        """Logs the pods and events, for the analysis of a failure."""
        try:
            state = self.kubectl("west", "get", "pods,events", "--all-namespaces", "-o", "wide")
        except AssertionError as error:
            # The API server may have stopped too, and this error must not hide the first one.
            state = str(error)
        (LOGS / "kubernetes.log").write_text(state)
