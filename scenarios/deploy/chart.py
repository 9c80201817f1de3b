"""Installs the chart's example pair, and checks that no Helm operation undoes an operator's action."""

import json
import subprocess
from functools import partial
from pathlib import Path
from typing import Any

from scenarios.deploy.console import check_console
from scenarios.deploy.kube import Kubernetes
from scenarios.deploy.sandbox import (
    DEPLOY,
    LOGS,
    get,
    meridian,
    run,
    run_workflows,
    sandbox,
    stop,
    switch_over,
    wait_for,
)
from scenarios.harness.postgres import postgres_server

CHART = DEPLOY / "helm/meridian"


class Release:
    def __init__(self, kube: Kubernetes, name: str, subnet: str, values: str) -> None:
        self.kube, self.name, self.subnet = kube, name, subnet
        self.values = [
            "-f",
            str(CHART / f"examples/{name}.yaml"),
            f"--set=server.image.repository=meridian,server.config.persistence.numHistoryShards=2,{values}",
        ]
        self.pods: list[subprocess.Popen[bytes]] = []
        self.hosts = f"{subnet}.1 meridian.{name}.example.com {name}-meridian-peer\n127.0.0.1 db.{name}.example.com\n"
        run("helm", "lint", "--strict", CHART, *self.values)
        assert "system.witnessAddress" in run("helm", "template", CHART, *self.values, "-f", CHART / "examples/automatic-failover.yaml")
        kube.call("api/v1/namespaces", "POST", {"metadata": {"name": name}})
        kube.create_secret(name, "meridian-database", {"password": "a: \"#'${"})

    def apply(self, verb: str, *flags: str) -> None:
        helm = self.kube.box.start(
            "helm", "helm", verb, self.name, CHART, "-n", self.name, *self.kube.helm_flags, *self.values, *flags
        )
        wait_for(f"the schema job of helm {verb} {self.name}", lambda: self.kube.run_jobs(self.name, "schema"))
        assert helm.wait(120) == 0
        assert "unknown field" not in (LOGS / "helm.log").read_text()

    def restart_pods(self) -> None:
        for pod in self.pods:
            stop(pod)
        deployments = [
            d for d in self.kube.resource(self.name, "deployments")["items"] if not d["metadata"]["name"].endswith("-web")
        ]
        # The frontend gets the first address, and the console the last.
        deployments.sort(key=lambda deployment: deployment["metadata"]["name"].endswith("-console"))
        addresses = {f"{self.subnet}.{number}": deployment for number, deployment in enumerate(deployments, 1)}
        self.pods = [self.kube.start_pod(deployment, address) for address, deployment in addresses.items()]
        for address, deployment in addresses.items():
            (container,) = deployment["spec"]["template"]["spec"]["containers"]
            ports = {port["name"]: port["containerPort"] for port in container["ports"]}
            for kind in ("startupProbe", "livenessProbe", "readinessProbe"):
                probe = container[kind]["httpGet"]
                wait_for(f"{kind} of {address}", partial(get, f"http://{address}:{ports[probe['port']]}{probe['path']}"))

    def pair(self) -> None:
        assert self.kube.run_jobs(self.name, "pairing") == 1

    def operator(self, arguments: str) -> str:
        folder = self.kube.box.folder
        identity = folder / f"{self.name}-meridian-operator-tls"
        tls = f"--tls-ca-path {folder}/meridian-peers.crt --tls-cert-path {identity}.crt --tls-key-path {identity}.key"
        return meridian(f"{arguments} --address meridian.{self.name}.example.com:7237 {tls}")

    def check_console(self) -> None:
        folder = self.kube.box.folder
        identity = folder / f"{self.name}-meridian-operator-tls"
        files = folder / "meridian-peers.crt", Path(f"{identity}.crt"), Path(f"{identity}.key")
        check_console(f"{self.subnet}.{len(self.pods)}", "orders", *files)

    def state(self) -> object:
        return [json.loads(self.operator(f"{command} -o json")) for command in ("namespace describe -n orders", "cluster list")]


def check_rejected_values(release: Release) -> None:
    for value, message in [
        ("server.config.clusterMetadata.activeCluster=west", "activeCluster"),
        ("server.config.namespaces.create=true", "namespaces"),
        ("server.config.persistence.datastores.default.sql.pluginName=sqlite", "pluginName"),
        ("server.config.persistence.defaultStore=other", "datastores.other"),
        ("server.tls.operator=null", "server.tls.operator"),
        ("server.tls.peer=null,pairing.peers=null", "server.console needs server.tls.peer"),
    ]:
        result = subprocess.run(
            ["helm", "template", str(CHART), *release.values, f"--set={value}"], capture_output=True, text=True, check=False
        )
        assert result.returncode != 0 and message in result.stderr, (value, result.stderr)


def check_service_values() -> None:
    command = ["helm", "template", str(CHART), "-f", str(CHART / "examples/west.yaml")]
    command.append("--set=server.image.repository=meridian,web.enabled=true")
    for service in ["server.frontend.service", "server.frontend.peerService", "web.service"]:
        rendered = run(*command, f"--set={service}.type=NodePort,{service}.port=81,{service}.nodePort=30081")
        (manifest,) = (text for text in rendered.split("\n---\n") if "nodePort: 30081" in text)
        assert "type: NodePort" in manifest and "port: 81," in manifest, manifest
    assert "name: health" not in rendered
    rendered = run(*command, '--set-json=server.frontend.service={"type":"NodePort","healthPort":9090,"healthNodePort":30090}')
    assert "{ name: health, port: 9090, targetPort: metrics, nodePort: 30090 }" in rendered


def apply_platform(kube: Kubernetes, *flags: str) -> Any:
    """Installs or upgrades the release of platform-values.yaml, and returns its schema job."""
    values = Path(__file__).resolve().with_name("platform-values.yaml")
    helm = kube.box.start("helm", "helm", "upgrade", "--install", "meridian", CHART, *kube.helm_flags, "-f", values, *flags)
    (job,) = wait_for("a new job", lambda: [job for job in kube.resource("default", "jobs")["items"] if not job["status"]])
    wait_for("the job has its account and secrets", lambda: kube.run_jobs("default", "schema"))
    assert helm.wait(120) == 0
    return job


def check_schema_job(kube: Kubernetes) -> None:
    for flags, account, is_hook in [
        (["--set=serviceAccount.create=false"], "default", False),
        ([], "meridian", False),
        ([], "meridian", True),
        (["--set=server.config.persistence.datastores.default.sql.existingSecret=second"], "meridian", False),
    ]:
        job = apply_platform(kube, *flags)
        assert ("helm.sh/hook" in job["metadata"]["annotations"]) == is_hook, job
        metadata, pod = job["spec"]["template"]["metadata"], job["spec"]["template"]["spec"]
        assert metadata["labels"].items() >= {"egress": "database", "app.kubernetes.io/component": "schema"}.items()
        assert metadata["annotations"] == {"mesh": "disabled"}
        assert (pod["serviceAccountName"], pod["priorityClassName"]) == (account, "high")
        assert pod["initContainers"][0]["restartPolicy"] == "Always"


def check_pod_options(kube: Kubernetes) -> None:
    frontend, web = (deployment["spec"]["template"]["spec"] for deployment in kube.resource("default", "deployments")["items"])
    assert (frontend["priorityClassName"], web["priorityClassName"]) == ("highest", "low")
    assert frontend["initContainers"][0]["name"] == web["initContainers"][0]["name"] == "proxy"
    assert web["volumes"][0]["name"] == web["containers"][0]["volumeMounts"][0]["name"] == "tls"


def check_ipv6(kube: Kubernetes) -> None:
    for name, address, policy in [("single", "::1", "SingleStack"), ("dual", "127.0.0.1", "PreferDualStack")]:
        apply_platform(kube, f"--set=server.dualStack={name == 'dual'}")
        assert kube.resource("default", "services/meridian-frontend")["spec"]["ipFamilyPolicy"] == policy
        pod = kube.start_pod(kube.resource("default", "deployments/meridian-frontend"), address, shares_ports=False)
        wait_for(f"{policy}: readiness over IPv6", partial(get, "http://[::1]:9090/health/ready"))
        meridian(f"namespace register -n {name} --address [::1]:7233")
        run_workflows("[::1]:7233", name)
        stop(pod)


def main() -> None:
    with sandbox() as box:
        database = box.stack.enter_context(postgres_server(box.folder, 5432))
        kube = Kubernetes(box)
        database.create("platform")
        check_schema_job(kube)
        check_pod_options(kube)
        check_ipv6(kube)
        west = Release(kube, "west", "127.0.1", "web.enabled=true,serviceAccount.create=true,pairing.podLabels.egress=peer")
        east = Release(kube, "east", "127.0.2", "server.singleProcess=true,schema.useHelmHooks=false")
        check_rejected_values(west)
        check_service_values()
        box.mount(box.write("hosts", f"127.0.0.1 localhost\n{west.hosts}{east.hosts}"), Path("/etc/hosts"))
        for release in (west, east):
            database.create(release.name)
            release.apply("install")
            kube.issue_certificates(release.name)
            release.restart_pods()
        assert (len(west.pods), len(east.pods)) == (5, 2)
        pairing = kube.resource("west", "jobs")["items"][0]["spec"]["template"]
        assert (pairing["metadata"]["labels"]["egress"], pairing["spec"]["serviceAccountName"]) == ("peer", "west-meridian")
        west.pair()
        east.pair()
        west.operator("namespace register -n orders --clusters west,east")
        run_workflows("127.0.1.1:7233", "orders")
        switch_over(west.operator, "orders")
        west.check_console()
        east.check_console()

        east.operator("cluster upsert --frontend-address meridian.west.example.com:7237 --disable-replication")
        expected = west.state(), east.state()
        for release in (west, east):
            release.apply("upgrade", "--set=server.image.tag=next")
            release.restart_pods()
            release.pair()
        assert (west.state(), east.state()) == expected
        run("helm", "uninstall", "west", "-n", "west", *kube.helm_flags)
        west.apply("install")
        west.restart_pods()
        west.pair()
        assert (west.state(), east.state()) == expected
        run_workflows("127.0.2.1:7233", "orders")


if __name__ == "__main__":
    main()
