"""The four Helm releases of a protected pair, each in a Kubernetes namespace of the same name."""

import base64
import json
import os
from typing import Any

from scenarios.deploy.sandbox import DEPLOY, LOGS, meridian, run, wait_for
from scenarios.kubernetes.cloud import DATABASE_HOST, STORAGE_CLASS, Cloud

CHART = DEPLOY / "helm/meridian"
IMAGE = "localhost/meridian"
TAGS = ("first", "next")
SITES = ("west", "east")
# Each release has one load balancer, with the name RELEASE.example.com.
SERVICES = {"witness": "witness", "west": "frontend", "east": "frontend", "gateway": "gateway"}
NAMES = [f"{release}.example.com" for release in SERVICES]
BACKUPS = "file:///mnt/backups"
# The chart's requests would not fit on a node with two cores.
SMALL = {"requests": {"cpu": "10m"}}


class Releases:
    def __init__(self, cloud: Cloud) -> None:
        self.cloud = cloud
        self.kube = cloud.kube
        self.box = cloud.node.box
        self.pair = self.box.folder / "pair"
        self.kubeconfig = self.kube.write_kubeconfig()
        self.backups = cloud.node.isolation.create_folder("backups")
        self.witness_volume = cloud.node.isolation.create_folder("witness")
        self.backup_keys = self.box.write("backup.keys", base64.b64encode(os.urandom(32)).decode())
        self.tag = TAGS[0]
        sites = " ".join(f"--site {name}={name}.example.com --database {name}=postgres://meridian@{DATABASE_HOST}/{name}" for name in SITES)
        others = f"--witness witness.example.com --gateway gateway.example.com --backup-storage {BACKUPS}"
        meridian(f"pair init --helm {sites} {others} --shards 4 -n orders --dir {self.pair}")

    def kubectl(self, namespace: str, *words: object, **options: Any) -> str:
        return run("kubectl", f"--kubeconfig={self.kubeconfig}", f"--cache-dir={self.box.folder}/kubectl", "-n", namespace, *words, **options)

    def install(self, release: str) -> None:
        """Creates what the release needs, and installs it. Its pods are still starting afterwards."""
        self.kubectl(release, "create", "namespace", release)
        self.apply_secrets(release)
        if release in SITES:
            self.cloud.database.create(release)
            self.kube.create_secret(release, "meridian-database", {"password": self.cloud.password})
            self.kubectl(release, "create", "secret", "generic", "backup-keys", f"--from-file={self.backup_keys}")
            self.cloud.claim_shared_volume(release, self.backups)
        elif release == "witness":
            self.cloud.add_volume(self.witness_volume, "ReadWriteOnce")
        self.helm("install", release)
        self.cloud.expose(release, f"{release}-meridian-{SERVICES[release]}", f"{release}.example.com")

    def helm(self, verb: str, release: str, *flags: str) -> None:
        files = [self.pair / release / "values.yaml"] if release in SITES else []
        files.append(self.box.write(f"{release}-values.json", self._values(release)))
        image = f"--set=server.image.repository={IMAGE},server.image.tag={self.tag},server.image.pullPolicy=Never"
        run("helm", verb, release, CHART, "-n", release, *self.kube.helm_flags, *(f"--values={file}" for file in files), image, *flags)

    def apply_secrets(self, release: str) -> None:
        if release == "witness":
            files = {"tls.crt": "witness.pem", "tls.key": "witness.key", "ca.crt": "ca.pem", "ca.crl": "ca.crl"}
            sources = (f"--from-file={key}={self.pair}/witness/{file}" for key, file in files.items())
            secret = self.kubectl(release, "create", "secret", "generic", "witness-tls", *sources, "--dry-run=client", "-o", "json")
            self.kubectl(release, "apply", "-f", "-", input=secret)
        elif release == "gateway":
            secrets = json.loads((self.pair / "west/secrets.json").read_text())
            secrets["items"] = [secret for secret in secrets["items"] if "-gateway-" in secret["metadata"]["name"]]
            self.kubectl(release, "apply", "-f", "-", input=json.dumps(secrets))
        else:
            self.kubectl(release, "apply", "-f", self.pair / release / "secrets.json")

    def pods(self, release: str, component: str | None = None) -> list[Any]:
        selector = f"?labelSelector=app.kubernetes.io/component={component}" if component else ""
        pods: list[Any] = self.kube.resource(release, f"pods{selector}")["items"]
        return pods

    def wait_for_rollout(self, release: str) -> None:
        """Waits until the release has only ready pods of its present values."""
        for owner in self.kubectl(release, "get", "deployments,statefulsets", "-o", "name").split():
            self.kubectl(release, "rollout", "status", owner, "--timeout=5m")
        wait_for(f"{release} has rolled out", lambda: not any("deletionTimestamp" in pod["metadata"] for pod in self.pods(release)))

    def save_state(self) -> None:
        """Logs the pods and events, for the analysis of a failure."""
        try:
            state = self.kubectl("default", "get", "pods,events", "--all-namespaces", "-o", "wide")
        except AssertionError as error:
            # The API server may have stopped too, and this error must not hide the first one.
            state = str(error)
        (LOGS / "kubernetes.log").write_text(state)

    def _values(self, release: str) -> dict[str, Any]:
        balanced = {"type": "LoadBalancer"}
        if release == "witness":
            tls = {"secretName": "witness-tls", "revocationList": True}
            witness = {"enabled": True, "allow": SITES, "tls": tls, "service": balanced, "persistence": {"storageClass": STORAGE_CLASS}}
            return {"server": {"enabled": False}, "witness": witness}
        if release == "gateway":
            gateway = {
                "enabled": True,
                "clusters": [f"{site}.example.com:7233" for site in SITES],
                "tls": {"secretName": "west-gateway-tls", "requireClientAuth": True},
                "clusterTls": {"secretName": "west-gateway-cluster-tls", "revocationList": True},
                "service": balanced,
            }
            return {"server": {"enabled": False}, "gateway": gateway}
        backups = {"storage": BACKUPS, "volume": {"persistentVolumeClaim": {"claimName": self.backups.name}}, "keySecretName": "backup-keys"}
        # East has the chart's other layout, which also saves six pods.
        server = {"singleProcess": release == "east", "resources": SMALL, "archival": None, "backups": backups}
        return {"server": server, "gateway": {"enabled": False}}
