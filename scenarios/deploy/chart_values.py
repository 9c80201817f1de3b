"""Renders the chart: values that it must refuse, what the others generate, and the values of every release."""

import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import Any

import yaml

from scenarios.deploy.sandbox import DEPLOY, MERIDIAN, ROOT, meridian, run
from scenarios.upgrade.releases import RELEASES

CHART = DEPLOY / "helm/meridian"
IMAGE = "--set=server.image.repository=meridian"
ON_FILES = "server.backups.storage=file:///mnt/backups"
ON_S3 = "server.backups.storage=s3://backups,server.backups.region=eu-west-1"

# An example, the values that change it, and a part of the error.
REFUSED = [
    ("west", ON_FILES, "file:///mnt/backups needs server.backups.volume"),
    ("west", f"{ON_FILES},server.backups.volume.emptyDir.medium=Memory", "which emptyDir is not"),
    ("west", f"{ON_FILES},server.backups.volume.claimName=backups", "/server/backups/volume/claimName"),
    ("west", "server.backups.storage=file://backups", "/server/backups/storage"),
    ("west", "server.backups.storage=s3://backups", "set server.backups.region"),
    ("west", "server.backups.storage=gs://backups,server.backups.region=eu", "server.backups.region needs"),
    ("west", f"{ON_S3},server.backups.volume.nfs.server=files", "server.backups.volume needs"),
    ("west", "server.backups.keySecretName=keys", "server.backups.keySecretName needs"),
    ("west", f"{ON_S3},server.archival.history.state=enabled", "generates server.archival.history"),
    ("west", rf"{ON_S3},server.backups.keySecretName=k,server.dynamicConfig.system\.backupKeyFile[0].value=/k", "generates the setting"),
    ("west", "witness.enabled=true,witness.allow={west},witness.tls.secretName=tls", "third location"),
    ("west", "server.enabled=false", "set witness.enabled or gateway.enabled"),
    ("witness", "witness.allow=null", "set witness.allow"),
    ("gateway", "witness.enabled=true,witness.allow={west}", "set witness.tls.secretName"),
    ("witness", "witness.replicaCount=2", "replicaCount"),
    ("witness", "witness.persistence.existingClaim=data,witness.persistence.storageClass=fast", "set only one of"),
    ("gateway", "web.enabled=true", "web.enabled needs a cluster"),
    ("west", "gateway.enabled=true,gateway.clusters={west},gateway.tls.requireClientAuth=true", "set gateway.tls.secretName"),
    ("gateway", "gateway.clusters=null", "set gateway.clusters"),
    ("west", "server.image.repository=registry:5000/meridian:1", "must not have a tag"),
    ("west", "gateway.enabled=true,gateway.clusters={west},server.tls.frontend.secretName=tls", "set gateway.clusterTls"),
    ("west", f"{ON_FILES},server.backups.volume.persistentVolumeClaim.readOnly=true", "remove persistentVolumeClaim.readOnly"),
    ("west", "server.podDisruptionBudget.minAvailable=0,server.podDisruptionBudget.maxUnavailable=1", "only one of minAvailable"),
]


def example(name: str) -> str:
    return f"--values={CHART}/examples/{name}.yaml"


def render(*flags: str, chart: Path = CHART) -> dict[str, Any]:
    """Returns the objects by kind and component, such as `Deployment/frontend`."""
    documents = filter(None, yaml.safe_load_all(run("helm", "template", "meridian", chart, IMAGE, *flags)))
    return {f"{it['kind']}/{it['metadata']['name'].removeprefix('meridian-')}": it for it in documents}


def pod_of(owner: Any) -> Any:
    return owner["spec"]["template"]["spec"]


def check_refusals() -> None:
    for name, values, message in REFUSED:
        command = ["helm", "template", str(CHART), IMAGE, example(name), f"--set={values}"]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        assert result.returncode != 0 and message in result.stderr, (values, result.stderr)


def check_releases_without_a_cluster() -> None:
    for name in ("witness", "gateway"):
        run("helm", "lint", "--strict", CHART, IMAGE, example(name))
    objects = render(example("witness"))
    assert set(objects) == {"StatefulSet/witness", "Service/witness", "Certificate/witness", "Service/metrics"}
    assert pod_of(objects["StatefulSet/witness"])["volumes"][0]["secret"]["secretName"] == objects["Certificate/witness"]["spec"]["secretName"]
    service = render(example("witness"), "--set=witness.service.loadBalancerSourceRanges={192.0.2.0/24}")["Service/witness"]
    assert service["spec"]["loadBalancerSourceRanges"] == ["192.0.2.0/24"]
    witness = render(example("witness"), "--set=witness.persistence.existingClaim=mine")["StatefulSet/witness"]
    assert "volumeClaimTemplates" not in witness["spec"]
    assert {"name": "data", "persistentVolumeClaim": {"claimName": "mine"}} in pod_of(witness)["volumes"]

    assert set(render(example("gateway"))) == {"Deployment/gateway", "Service/gateway", "PodDisruptionBudget/gateway", "Service/metrics"}
    issued = "gateway.tls.issuerRef.name=clients,gateway.clusterTls.issuerRef.name=peers"
    objects = render(f"--set=server.enabled=false,gateway.enabled=true,gateway.clusters={{west}},{issued}")
    mounted = [volume["secret"]["secretName"] for volume in pod_of(objects["Deployment/gateway"])["volumes"]]
    assert mounted == [objects[f"Certificate/{name}"]["spec"]["secretName"] for name in ("gateway", "gateway-cluster")]


def check_buckets(folder: Path) -> None:
    """A server must accept the generated section, and find its credentials in the pod."""
    for values, provider, variables, mounts in [
        (
            f"{ON_S3},server.backups.endpoint=http://minio:9000",
            {"s3store": {"region": "eu-west-1", "endpoint": "http://minio:9000", "s3ForcePathStyle": True}},
            ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"],
            [],
        ),
        (
            "server.backups.storage=gs://backups",
            {"gstorage": {"credentialsPath": "/etc/meridian/backup-credentials/credentials.json"}},
            [],
            ["/etc/meridian/backup-credentials"],
        ),
    ]:
        database = '--set-json=server.config.persistence.datastores.default.sql={"pluginName":"postgres12","connectAddr":"db:5432","databaseName":"m","user":"m"}'
        objects = render(database, f"--set={values},server.backups.credentialsSecretName=bucket")
        text = objects["Secret/config"]["stringData"]["meridian.yaml"]
        assert yaml.safe_load(text)["archival"]["history"]["provider"] == provider
        for service in ("frontend", "worker"):
            (container,) = pod_of(objects[f"Deployment/{service}"])["containers"]
            assert [it["name"] for it in container["env"] if it["name"].startswith("AWS")] == variables
            assert [it["mountPath"] for it in container["volumeMounts"] if "backup" in it["name"]] == mounts
        (folder / "backup-credentials").mkdir(exist_ok=True)
        user = {"type": "authorized_user", "client_id": "a", "client_secret": "b", "refresh_token": "c"}
        (folder / "backup-credentials/credentials.json").write_text(json.dumps(user))
        (folder / "settings").mkdir(exist_ok=True)
        (folder / "settings/settings.yaml").write_text(objects["ConfigMap/settings"]["data"]["settings.yaml"])
        (folder / "meridian.yaml").write_text(text.replace("/etc/meridian", str(folder)))
        environment = {"PATH": os.environ["PATH"], "POD_IP": "127.0.0.1"} | dict.fromkeys(variables, "unused")
        run(MERIDIAN, "server", "--check", "--config", folder / "meridian.yaml", env=environment)


def check_overrides() -> None:
    """The operator's own placement and budgets replace the defaults, and other affinities stay."""
    own = {
        "frontend": {"affinity": {"nodeAffinity": {"own": "rule"}}, "podDisruptionBudget": {"minAvailable": 0}},
        "history": {"affinity": {"podAntiAffinity": {"own": "rule"}}},
        "matching": {"topologySpreadConstraints": [{"own": "rule"}]},
        "worker": {"spreadReplicas": False},
    }
    objects = render(example("west"), *(f"--set-json=server.{name}={json.dumps(values)}" for name, values in own.items()))
    frontend, history, matching, worker = (pod_of(objects[f"Deployment/{name}"])["affinity"] for name in own)
    assert set(frontend) == {"nodeAffinity", "podAntiAffinity"}
    assert (history, matching, worker) == ({"podAntiAffinity": {"own": "rule"}}, {}, {})
    budget = objects["PodDisruptionBudget/frontend"]["spec"]
    assert budget["minAvailable"] == 0 and "maxUnavailable" not in budget


def check_released_values(folder: Path) -> None:
    """Renders each release's example over its own defaults too, as `helm upgrade --reuse-values` does."""
    chart = Path(shutil.copytree(CHART, folder / "chart"))
    checked = []
    for release in RELEASES:
        path = f"{release.commit}:{CHART.relative_to(ROOT)}"
        if not run("git", "-C", ROOT, "ls-tree", release.commit, "--", CHART):
            continue
        (chart / "values.yaml").write_text(run("git", "-C", ROOT, "show", f"{path}/values.yaml"))
        (folder / "west.yaml").write_text(run("git", "-C", ROOT, "show", f"{path}/examples/west.yaml"))
        for base in (CHART, chart):
            objects = render(f"--values={folder}/west.yaml", chart=base)
            assert {f"Deployment/{name}" for name in ("frontend", "history", "matching", "worker")} <= set(objects), release
        checked.append(release.version)
    assert checked
    print(f"ok: the values of {', '.join(checked)}")


def check_generated_values(folder: Path) -> None:
    """Each release of `pair init --context` mounts only its own secrets, and only some changes replace its pods."""
    pair = folder / "pair"
    releases = ("west", "east", "witness", "gateway")
    sites = " ".join(f"--site {name}={name}.example.com --database {name}=postgres://meridian@db/{name}" for name in releases[:2])
    contexts = " ".join(f"--context {name}={name}" for name in releases)
    backups = "--backup-storage file:///mnt/backups --backup-claim backups"
    meridian(f"pair init --helm --image meridian:1 {sites} {contexts} --witness 10.0.0.1 --gateway gateway.example.com {backups} --dir {pair}")
    for release in releases:
        items = json.loads((pair / release / "secrets.json").read_text())["items"]
        objects = render(f"--values={pair}/{release}/values.yaml")
        pods = [pod_of(it) for it in objects.values() if it["kind"] in ("Deployment", "StatefulSet")]
        mounted = {volume["secret"]["secretName"] for pod in pods for volume in pod["volumes"] if "secret" in volume}
        assert mounted - {"meridian-config"} == {it["metadata"]["name"] for it in items}, release
        variables = {variable["name"] for pod in pods for variable in pod["containers"][0].get("env", [])}
        assert ("MERIDIAN_VALUES_DIGEST" in variables) == (release in ("witness", "gateway")), release

    def checksum(*flags: str) -> str:
        frontend = render(f"--values={pair}/west/values.yaml", *flags)["Deployment/frontend"]
        return str(frontend["spec"]["template"]["metadata"]["annotations"]["checksum/config"])

    rule = '--set-json=server.config.authorization.certificates=[{"name":"CN=other"}]'
    assert checksum(rule, "--set-string=valuesDigest=00") == checksum()
    assert checksum(rule, "--set=valuesDigest=") != checksum("--set=valuesDigest=")
    for change in ("server.image.tag=next", "server.backups.keySecretName=keys", "server.config.authorization.clusterIssuer=other"):
        assert checksum(f"--set={change}") != checksum(), change


def main() -> None:
    check_refusals()
    check_releases_without_a_cluster()
    check_overrides()
    with tempfile.TemporaryDirectory() as folder:
        check_released_values(Path(folder))
        check_buckets(Path(folder))
        check_generated_values(Path(folder))


if __name__ == "__main__":
    main()
